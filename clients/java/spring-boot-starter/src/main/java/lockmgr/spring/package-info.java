/** The starter for Spring Boot. Begin with {@link lockmgr.spring.WithLock}. */
package lockmgr.spring;
