package lockmgr.spring;

import java.util.ArrayList;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.springframework.boot.autoconfigure.aop.AopAutoConfiguration;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.core.env.SimpleCommandLinePropertySource;

/** Starts contexts with the starter, and closes them after each test. */
final class Applications implements AfterEachCallback {
  private final List<AnnotationConfigApplicationContext> started = new ArrayList<>();

  /** Each property is "name=value". */
  AnnotationConfigApplicationContext start(List<String> properties, Class<?>... beans) {
    var context = new AnnotationConfigApplicationContext();
    started.add(context);
    var arguments = properties.stream().map("--"::concat).toArray(String[]::new);
    context
        .getEnvironment()
        .getPropertySources()
        .addFirst(new SimpleCommandLinePropertySource(arguments));
    Stream.of(beans).forEach(context::register);
    context.register(AopAutoConfiguration.class, LockmgrAutoConfiguration.class);
    context.refresh();
    return context;
  }

  @Override
  public void afterEach(ExtensionContext test) {
    started.forEach(AnnotationConfigApplicationContext::close);
  }
}
