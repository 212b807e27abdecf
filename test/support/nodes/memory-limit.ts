// Makes a node believe that its container has a memory limit. Only root could set a real one.

/** The arguments of Node.js for a container of this size. Worker threads inherit them. */
export function inContainerOf(mebibytes: number): readonly string[] {
  const limit = `process.constrainedMemory=()=>${mebibytes}*2**20`;
  return [`--max-old-space-size=${mebibytes / 2}`, `--import=data:text/javascript,${limit}`];
}
