package lockmgr.spring;

import io.micrometer.core.instrument.MeterRegistry;
import java.util.function.Consumer;
import lockmgr.LockClient;
import lockmgr.Observation;
import lockmgr.metrics.MicrometerObserver;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Role;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/** Creates the client, unless the application has one, and turns {@link WithLock} on. */
@AutoConfiguration
@EnableConfigurationProperties(LockmgrProperties.class)
public final class LockmgrAutoConfiguration {
  private static final boolean HAS_MICROMETER =
      ClassUtils.isPresent(
          "io.micrometer.core.instrument.MeterRegistry",
          LockmgrAutoConfiguration.class.getClassLoader());

  LockmgrAutoConfiguration() {}

  @Bean
  @ConditionalOnMissingBean
  LockClient lockmgrClient(
      LockmgrProperties properties,
      ObjectProvider<Consumer<Observation>> observers,
      BeanFactory beans) {
    var builder = properties.toBuilder();
    var observer = observers.getIfAvailable(() -> HAS_MICROMETER ? Metrics.observer(beans) : null);
    return (observer == null ? builder : builder.observer(observer)).create();
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static WithLockPostProcessor lockmgrPostProcessor(
      ConfigurableListableBeanFactory beans, Environment environment) {
    return new WithLockPostProcessor(beans, environment);
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  static AttemptsPostProcessor lockmgrAttemptsPostProcessor() {
    return new AttemptsPostProcessor();
  }

  @Bean
  @Role(BeanDefinition.ROLE_INFRASTRUCTURE)
  JobThreads lockmgrJobThreads(
      ConfigurableListableBeanFactory beans, WithLockPostProcessor locks, Environment environment) {
    return new JobThreads(beans, locks, environment);
  }

  /** A class of its own, which is loaded only with Micrometer. */
  private static final class Metrics {
    /** Returns null without a registry. */
    static Consumer<Observation> observer(BeanFactory beans) {
      var registry = beans.getBeanProvider(MeterRegistry.class).getIfAvailable();
      if (registry == null) {
        return null;
      }
      var groups = beans.getBeanProvider(LockGroups.class).getIfAvailable();
      return groups == null
          ? MicrometerObserver.of(registry)
          : MicrometerObserver.of(registry, groups::groupOf);
    }
  }
}
