// How `lockmgr run` reports its result to a cluster below level 7: as a text behind a NUL, which no argument of a program
// can contain, at the end of the metadata.

/** The metadata that tells such a cluster how a command has ended. */
export const withOldResult = (metadata: string, result: { exitCode: number } | { signal: string }): string =>
  `${metadata}\0lockmgr run: ${"signal" in result ? `signal ${result.signal}` : `exit code ${result.exitCode}`}`;
