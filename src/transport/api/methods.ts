// The table of the unary methods of all three interfaces. gRPC, HTTP and sessions serve the same rows.

import { newLeasedMethods } from "./legacy/leased.ts";
import { newStatelessMethods } from "./legacy/stateless.ts";
import type { RequestContext } from "./request-context.ts";
import type { ApiMethod } from "./requests/method.ts";
import { clusterMethods } from "./v1/cluster-state.ts";
import { withGrantRenewal } from "./v1/grant-renewal.ts";
import { setLogLevelMethod } from "./v1/log-level.ts";
import { newNativeMethods } from "./v1/native-methods.ts";
import { getUsageMethod } from "./v1/usage.ts";

/** By name, such as "lockmgr.v1.LockService/Acquire". */
export type Methods = ReadonlyMap<string, ApiMethod>;

export const isNative = (name: string): boolean => name.startsWith("lockmgr.v1.");

export function newMethods(context: RequestContext): Methods {
  const rows = newNativeMethods(context);
  const native = {
    ...rows,
    renewLease: withGrantRenewal(rows.renewLease),
    ...clusterMethods(context, rows),
    getUsage: getUsageMethod(context, rows),
    setLogLevel: setLogLevelMethod(context),
  };
  const all = [newStatelessMethods(context), newLeasedMethods(context), native].flatMap((methods): ApiMethod[] =>
    Object.values(methods),
  );
  return new Map(all.map((method) => [method.name, method]));
}
