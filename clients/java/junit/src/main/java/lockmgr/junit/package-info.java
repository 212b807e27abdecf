/** A real node for tests with JUnit. Begin with {@link lockmgr.junit.LockmgrExtension}. */
package lockmgr.junit;
