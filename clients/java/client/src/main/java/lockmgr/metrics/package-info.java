/** Observers that record metrics. Each needs its library, which the program must depend on. */
package lockmgr.metrics;
