// When a thread is idle for a few seconds, V8 collects its whole heap. If no object of a class is alive then, V8 forgets
// their shape, and discards all optimized code that has used it. The next burst of calls would run on cold code.
//
// So one object of each short-lived class on the path of a request stays alive.

const samples = new Map<unknown, object>();

/** Keeps the object until the next one of its class replaces it. */
export function keepShapeOf(sample: object): void {
  samples.set(sample.constructor, sample);
}
