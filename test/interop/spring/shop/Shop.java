package shop;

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
    return name -> name.matches("(order|nightly)/.*") ? name.split("/")[0] : "other";
  }
}
