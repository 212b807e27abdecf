// The stream of renewals in the leased interface. Responses are sent in the order of the requests, and the first error
// ends the stream. The node stops reading from a client that does not read its responses, which bounds the memory of a
// stream.

import { status } from "@grpc/grpc-js";
import type { CallId } from "../../../actors/core/messages.ts";
import { type Instant, millis } from "../../../actors/core/scalars.ts";
import { HeartbeatRequest, HeartbeatResponse } from "../../generated/lowkey/v1/lock.ts";
import type { Services } from "../grpc/call.ts";
import { grpcError } from "../grpc/errors.ts";
import { bidiStream, strictly } from "../grpc/services.ts";
import { countFailure, type Meter, type Metrics } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import { run } from "../requests/request.ts";
import { type Failure, grpcStatus, isFailure } from "../status-codes.ts";
import { newHeartbeatMethod } from "./leased.ts";

/** How many renewals of a stream may be without a response. Then the node stops reading from it. */
export const unansweredMax = 256;

/** A renewal whose response has not been written yet. */
interface Renewal {
  readonly startedAt: Instant;
  call: CallId | null;
  result: HeartbeatResponse | Failure | null;
}

/** Counts a stream only if its token is revoked. Any other failure is that of a renewal, or no failure of a request. */
const revocationsOf = (meter: Meter): Meter => ({
  count: (_code, _lockStatus, _took, caller, reason) => {
    if (reason === "unauthenticated") countFailure(meter, caller, reason);
  },
});

export function addHeartbeat(services: Services, context: RequestContext, metrics: Metrics): void {
  const method = newHeartbeatMethod(context);
  const path = `/${method.name}`;
  /** It counts the renewals, not the streams. */
  const meter = metrics.meter(method.name, "grpc");
  const service = bidiStream(
    { path, decode: strictly(HeartbeatRequest), toError: grpcError, meter: revocationsOf(meter) },
    (stream) => {
      const { caller } = stream;
      /** In the order of their arrival. */
      const renewals: Renewal[] = [];
      let isHalfClosed = false;
      /** How many responses the socket has not taken. */
      let unread = 0;
      let isPaused = false;

      const flush = (): void => {
        for (let renewal = renewals[0]; renewal?.result != null; renewal = renewals[0]) {
          const { result, startedAt } = renewal;
          renewals.shift();
          const reason = isFailure(result) ? result.reason : undefined;
          meter.count(reason ? grpcStatus[reason] : status.OK, 0, millis(context.now() - startedAt), caller, reason);
          if (isFailure(result)) return stream.fail(result);
          unread += 1;
          // These few bytes are not counted, so a client that reads them late is never cut.
          stream.write(HeartbeatResponse.encode(result).finish(), () => {
            unread -= 1;
            regulate();
          });
        }
        if (isHalfClosed && renewals.length === 0) stream.end();
        regulate();
      };
      /** Pauses or resumes reading from the client. */
      const regulate = (): void => {
        const unanswered = renewals.length + unread;
        if (!stream.isOpen || (isPaused ? unanswered >= unansweredMax / 2 : unanswered < unansweredMax)) return;
        isPaused = !isPaused;
        if (isPaused) stream.pause();
        else stream.resume();
      };

      stream.onClose = () => {
        for (const { call } of renewals.splice(0)) if (call !== null) context.calls.cancel(call);
      };
      return {
        received: (input, bytes) => {
          const renewal: Renewal = { startedAt: context.now(), call: null, result: null };
          renewals.push(renewal);
          const arrival = { input, size: bytes.length, caller, left: stream.left() };
          const { call } = run(context, method, arrival, (result) => {
            renewal.result = result;
            flush();
          });
          renewal.call = call;
          regulate();
        },
        halfClosed: () => {
          isHalfClosed = true;
          flush();
        },
      };
    },
  );
  services.set(path, service);
}
