// The stateless interface, `com.geastalt.lock.grpc.LockService`: locks by id, without leases. Every grant opens an
// implicit lease. Outcomes are fields of the response; only transport errors are gRPC errors.

import { type Millis, millis, type WallTime } from "../../../actors/core/scalars.ts";
import type { Settings } from "../../../config/settings.ts";
import * as lock from "../../generated/com/geastalt/lock/grpc/lock.ts";
import { errorMessage } from "../error-messages.ts";
import { tokenNamed } from "../limits.ts";
import type { RequestContext } from "../request-context.ts";
import type { ApiMethod } from "../requests/method.ts";
import { lockStatus, type Reason, reasonOf } from "../status-codes.ts";
import { type Translator, translate } from "./translator.ts";

/** The response of CheckLock has no field for an error message, so `problem` is sent in a trailer. */
interface StatelessResponse {
  readonly status: lock.LockStatus;
  readonly problem?: string;
}

export const statelessService = "com.geastalt.lock.grpc.LockService";

const service = lock.LockServiceService;
const noHolder = { isLocked: false, holderId: "", fencingToken: 0n, ttlMs: 0n, expiresAt: 0n };

export function newStatelessMethods(context: RequestContext) {
  const { settings, clusterStatus, wallNow } = context;
  /** `failed` is the response for a failure that has a `LockStatus`. The other failures are gRPC errors. */
  const serve = <Request extends { readonly lockId: string }, Response extends StatelessResponse>(
    translator: Translator<Request, Response>,
    failed: (status: lock.LockStatus, message: string) => NoInfer<Response> & StatelessResponse,
  ): ApiMethod<Request, Response> => {
    const method = translate(context, translator, (result, { lockId }) => ({
      reason: reasonOf(result.type === "refused" ? result.refusal : result.type),
      message: errorMessage(result, lockId, clusterStatus()),
    }));
    const statuses: Partial<Record<Reason, lock.LockStatus>> = lockStatus;
    return {
      ...method,
      fromFailure: (failure) => {
        const status = statuses[failure.reason];
        return status === undefined ? failure : failed(status, failure.message);
      },
      lockStatus: ({ status }) => status,
      trailers: ({ problem }) => (problem ? { "error-message": encodeURI(problem) } : undefined),
    };
  };
  return {
    acquireLock: serve(
      {
        definition: service.acquireLock,
        codec: lock.AcquireLockRequest,
        toOperation: ({ lockId, clientId, timeoutMs }, requestedAt) => {
          const under = { ttl: clampedTtl(timeoutMs, settings) };
          return { type: "acquire", lock: lockId, owner: clientId, under, requestedAt };
        },
        response: (result, arrivedAt) => {
          if (result.type !== "granted") return null;
          const grant = { fencingToken: BigInt(result.token), expiresAt: epochMs(arrivedAt, result.ttl) };
          return { success: true, errorMessage: "", status: lockStatus.granted, ...grant };
        },
      },
      (status, errorMessage) => ({ success: false, errorMessage, status, fencingToken: 0n, expiresAt: 0n }),
    ),
    releaseLock: serve(
      {
        definition: service.releaseLock,
        codec: lock.ReleaseLockRequest,
        toOperation: ({ lockId, clientId, fencingToken }) => ({
          type: "release",
          lock: lockId,
          grant: { token: tokenNamed(fencingToken), owner: clientId },
        }),
        response: ({ type }) =>
          type === "released" ? { success: true, errorMessage: "", status: lockStatus.released } : null,
      },
      (status, errorMessage) => ({ success: false, errorMessage, status }),
    ),
    checkLock: serve(
      {
        definition: service.checkLock,
        codec: lock.CheckLockRequest,
        toOperation: ({ lockId }) => ({ type: "check", lock: lockId }),
        response: (result) => {
          if (result.type !== "locked") return result.type === "free" ? { ...noHolder, status: lockStatus.free } : null;
          const { owner, token, remaining } = result.holder;
          return {
            isLocked: true,
            holderId: owner,
            fencingToken: BigInt(token),
            ttlMs: BigInt(Math.max(0, Math.ceil(remaining))),
            expiresAt: epochMs(wallNow(), remaining),
            status: lockStatus.locked,
          };
        },
      },
      (status, problem) => ({ ...noHolder, status, problem }),
    ),
  };
}

const epochMs = (from: WallTime, span: number): bigint => BigInt(Math.floor(from + span));

/** The ttl of a lock: 0 or less means the default, and everything else is clamped to the limits. */
function clampedTtl(value: bigint, { lockMsDefault, lockMsMin, lockMsMax }: Settings): Millis {
  if (value <= 0n) return lockMsDefault;
  if (value < BigInt(Math.ceil(lockMsMin))) return lockMsMin;
  if (value > BigInt(Math.floor(lockMsMax))) return lockMsMax;
  return millis(Number(value));
}
