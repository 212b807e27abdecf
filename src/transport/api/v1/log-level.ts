// `SetLogLevel`: changes the log level of this node in all its threads, until it is restarted. It needs no leader.

import type { Settings } from "../../../config/settings.ts";
import {
  LogLevel,
  SetLogLevelRequest,
  type SetLogLevelResponse,
  ClusterServiceService as service,
} from "../../generated/lockmgr/v1/cluster.ts";
import { nodeCallRefusal } from "../authorization.ts";
import type { RequestContext } from "../request-context.ts";
import { type ApiMethod, answered } from "../requests/method.ts";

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

export const setLogLevelMethod = ({
  audit,
  logLevel,
  settings,
}: RequestContext): ApiMethod<SetLogLevelRequest, SetLogLevelResponse> =>
  answered(service.setLogLevel, SetLogLevelRequest, async (input, { caller }) => {
    const previous = logLevel.get();
    const isKept = input.level === LogLevel.LOG_LEVEL_UNSPECIFIED;
    const level = isKept ? previous : names.find((name) => levels[name] === input.level);
    if (level === undefined)
      return { reason: "invalid", message: `invalid level: ${input.level} (must be one of ${names.join(", ")})` };
    const refusal = nodeCallRefusal(audit, caller, "setLogLevel", { logLevel: level, previous });
    if (refusal !== null) return refusal;
    if (!isKept) await logLevel.set(level);
    return { nodeId: settings.config.node.nodeId, level: levels[level], previousLevel: levels[previous] };
  });
