// Calls of the program that do not change the locks of this client, such as `check`, `watch` and `forceRelease`. The
// program builds their messages and reads their responses.

import type { CallError } from "../../transport/generated/lockmgr/v1/lock.ts";
import type { CallNumber, ClientPayload, ErrorData, Query, ServerPayload } from "../threads/messages.ts";
import { addCall, dropCall, setCallTimeout } from "./calls.ts";
import { failureFrom, isTransient } from "./errors.ts";
import { type Call, isInOutage, type Keeper, newRequestId, notify } from "./state.ts";
import { acceptPage, newProgress } from "./watch-pages.ts";

/** Returns the call, which has not been sent yet. */
export function addQuery(keeper: Keeper, { call: number, payload, timeoutMs, traceparent, clusterUid }: Query): Call {
  const needsId = isChange(payload) && payload.value.requestId === "";
  const named = needsId ? { ...payload, value: { ...payload.value, requestId: newRequestId(keeper) } } : payload;
  const call = addCall(keeper, { type: "query", number }, named as ClientPayload, traceparent);
  if (clusterUid) call.clusterUid = clusterUid;
  keeper.queries.set(number, call);
  if (timeoutMs !== null) setCallTimeout(keeper, call, timeoutMs);
  return call;
}

const isChange = (payload: ClientPayload): payload is Extract<ClientPayload, { value: { requestId: string } }> =>
  typeof payload.value === "object" && "requestId" in payload.value;

export function forgetQuery(keeper: Keeper, number: CallNumber): void {
  const call = keeper.queries.get(number);
  keeper.queries.delete(number);
  if (call !== undefined) dropCall(keeper, call);
}

export function onQueryResponse(keeper: Keeper, number: CallNumber, call: Call, response: ServerPayload): void {
  if (!keeper.calls.has(call.id)) keeper.queries.delete(number);
  if (response.$case === "events" && call.payload.$case === "watch") {
    call.progress ??= newProgress();
    // The payload already has the revision of this page.
    const hasBegun = call.payload.value.afterRevision > 0n;
    for (const value of acceptPage(call.progress, response.value, call.attempts, hasBegun)) {
      notify(keeper, { type: "responded", call: number, response: { $case: "events", value } });
    }
  } else if (response.$case !== "error") notify(keeper, { type: "responded", call: number, response });
  else notify(keeper, { type: "failed", call: number, error: queryFailure(keeper, call, response.value) });
}

/** A change without a response may have been made, so its outcome is unknown. A read changes nothing. */
function queryFailure(keeper: Keeper, { payload, attempts }: Call, error: CallError): ErrorData {
  const failure = failureFrom(error);
  if (!isChange(payload)) return failure.code === "UNKNOWN_OUTCOME" ? { ...failure, code: "NO_QUORUM" } : failure;
  // During a search the error describes the outage, and not what happened to the call.
  if (attempts > 0 && (isInOutage(keeper) || isTransient(error))) return { ...failure, code: "UNKNOWN_OUTCOME" };
  return payload.$case === "revokeLease" && error.reason === "lease-ended"
    ? { ...failure, code: "NOT_FOUND" }
    : failure;
}
