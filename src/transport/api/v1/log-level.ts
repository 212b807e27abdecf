// `SetLogLevel`: changes the log level of this node in all its threads, until it is restarted. It needs no leader.

import type { Settings } from "../../../config/settings.ts";
import { LogLevel, SetLogLevelRequest, type SetLogLevelResponse } from "../../generated/lockmgr/v1/cluster.ts";
import { nodeCallRefusal } from "../authorization.ts";
import { type RequestContext, stopping } from "../request-context.ts";
import type { NativeMethod, NativeMethods } from "./native-methods.ts";

type Level = Settings["logLevel"];

const levels: Readonly<Record<Level, LogLevel>> = {
  trace: LogLevel.LOG_LEVEL_TRACE,
  debug: LogLevel.LOG_LEVEL_DEBUG,
  info: LogLevel.LOG_LEVEL_INFO,
  warn: LogLevel.LOG_LEVEL_WARN,
  error: LogLevel.LOG_LEVEL_ERROR,
  fatal: LogLevel.LOG_LEVEL_FATAL,
  silent: LogLevel.LOG_LEVEL_SILENT,
};
const names = Object.keys(levels) as Level[];

export const setLogLevelMethod = (
  { audit, calls, logLevel, settings }: RequestContext,
  { listMembers }: NativeMethods,
): NativeMethod<SetLogLevelRequest, SetLogLevelResponse> => ({
  ...(listMembers as NativeMethod<object, never>),
  name: "lockmgr.v1.ClusterService/SetLogLevel",
  codec: SetLogLevelRequest,
  begin: ({ caller, request }, done) => {
    const previous = logLevel.get();
    const isKept = request.level === LogLevel.LOG_LEVEL_UNSPECIFIED;
    const level = isKept ? previous : names.find((name) => levels[name] === request.level);
    if (level === undefined) {
      done({ reason: "invalid", message: `invalid level: ${request.level} (must be one of ${names.join(", ")})` });
      return null;
    }
    const refusal = nodeCallRefusal(audit, caller, "setLogLevel", { logLevel: level, previous });
    if (refusal !== null) {
      done(refusal);
      return null;
    }
    // This call gets no result from the gateway. It is open so that the client can cancel it, and the node can end it.
    const call = calls.open({ onResult: () => done(stopping) });
    const response = { nodeId: settings.config.node.nodeId, level: levels[level], previousLevel: levels[previous] };
    void (isKept ? Promise.resolve() : logLevel.set(level)).then(() => calls.cancel(call) && done(response));
    return call;
  },
});
