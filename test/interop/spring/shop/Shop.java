package shop;

import java.util.List;
import lockmgr.spring.LockGroups;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.scheduling.annotation.EnableScheduling;

/** An application with the starter, JPA and Actuator. It has the examples of SPRING.md. */
@SpringBootApplication
@EnableScheduling
public class Shop {
  public static void main(String[] args) {
    SpringApplication.run(Shop.class, args);
  }

  @Bean
  LockGroups lockGroups() {
    var groups = List.of("order", "nightly");
    return name -> groups.stream().filter(name::startsWith).findFirst().orElse("other");
  }
}
