package lockmgr.spring;

import java.lang.reflect.AccessibleObject;
import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.util.ReflectionUtils;

/** Tells a stored entity from a new one, by the annotations of JPA and Spring Data. */
final class Entities {
  private static final Set<String> IDS =
      Set.of(
          "jakarta.persistence.Id",
          "jakarta.persistence.EmbeddedId",
          "org.springframework.data.annotation.Id");
  private static final Set<String> VERSIONS =
      Set.of("jakarta.persistence.Version", "org.springframework.data.annotation.Version");

  /** A lazy proxy stands for a stored entity, but its own fields are empty. */
  private static final String PROXY = "org.hibernate.proxy.HibernateProxy";

  private record Mapping(
      List<AccessibleObject> ids, List<AccessibleObject> versions, boolean isProxy) {}

  private static final ClassValue<Mapping> MAPPINGS =
      new ClassValue<>() {
        @Override
        protected Mapping computeValue(Class<?> type) {
          boolean isProxy =
              Stream.of(type.getInterfaces()).anyMatch(it -> it.getName().equals(PROXY));
          return new Mapping(membersOf(type, IDS), membersOf(type, VERSIONS), isProxy);
        }
      };

  private Entities() {}

  static boolean isEntity(Class<?> type) {
    return !MAPPINGS.get(type).ids.isEmpty();
  }

  /** As in Spring Data, an entity with an assigned id is new while its version is null. */
  static boolean isStored(Object value) {
    var mapping = MAPPINGS.get(value.getClass());
    return mapping.isProxy
        || !mapping.ids.isEmpty()
            && mapping.ids.stream().allMatch(id -> isSet(read(id, value)))
            && mapping.versions.stream().allMatch(version -> read(version, value) != null);
  }

  /** A primitive id is 0 until it is generated. */
  private static boolean isSet(Object id) {
    return id != null && !(id instanceof Number number && number.doubleValue() == 0);
  }

  private static Object read(AccessibleObject member, Object entity) {
    member.setAccessible(true);
    return member instanceof Field field
        ? ReflectionUtils.getField(field, entity)
        : ReflectionUtils.invokeMethod((Method) member, entity);
  }

  private static List<AccessibleObject> membersOf(Class<?> type, Set<String> annotations) {
    return Stream.<Class<?>>iterate(type, it -> it != null, Class::getSuperclass)
        .flatMap(it ->
            Stream.<AccessibleObject>concat(
                Stream.of(it.getDeclaredFields()),
                Stream.of(it.getDeclaredMethods()).filter(one -> one.getParameterCount() == 0)))
        .filter(member ->
            Stream.of(member.getAnnotations())
                .anyMatch(it -> annotations.contains(it.annotationType().getName())))
        .toList();
  }
}
