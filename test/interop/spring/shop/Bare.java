package bare;

import lockmgr.spring.CurrentLock;
import lockmgr.spring.WithLock;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;

/** An application with the starter, and without Actuator, Micrometer, spring-tx and AspectJ. */
@EnableAutoConfiguration
public class Bare {
  public static void main(String[] args) {
    try (var context = SpringApplication.run(Bare.class, args)) {
      context.getBean(Bare.class).run(7);
    }
  }

  @WithLock("bare/#{#id}")
  public void run(int id) {
    System.out.println("holding " + CurrentLock.get().names());
  }
}
