// Makes a node believe that its container has a memory limit. Only root could set a real one.

/** The arguments of Node.js for a container of this size. Worker threads inherit them. */
export function inContainerOf(mebibytes: number, heapMebibytes = mebibytes / 2): readonly string[] {
  const limit = `process.constrainedMemory=()=>${mebibytes}*2**20`;
  return [`--max-old-space-size=${heapMebibytes}`, `--import=data:text/javascript,${limit}`];
}

/** The argument of Node.js that makes the process keep this much resident memory. */
export function ballastOf(mebibytes: number): string {
  const keep = `globalThis.ballast=Buffer.alloc(${Math.round(mebibytes)}*2**20,1)`;
  return `--import=data:text/javascript,if(process.getBuiltinModule("worker_threads").isMainThread)${keep}`;
}
