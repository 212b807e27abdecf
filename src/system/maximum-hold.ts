// How `lockmgr run` tells the history that it has stopped its command at --hold-at-most. A release has room for one
// result, and an exit code alone could also be the command's own. So the result is an error type that no class can
// have, and the history shows it as the exit code of `run` with a reason.

export const maximumHoldStop = {
  errorType: "maximum hold time exceeded",
  exitCode: 20,
  reason: "stopped at its maximum hold time",
} as const;
