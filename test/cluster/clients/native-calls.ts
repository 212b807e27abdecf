// Promise-based calls of the native interface, and requests with defaults for all fields.

import * as assert from "uvu/assert";
import {
  type AcquireRequest,
  type AcquireResponse,
  type CheckResponse,
  type LockServiceClient,
  LockServiceService,
} from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import { Mode } from "../../../src/transport/generated/lockmgr/v1/types.ts";
import { unary } from "./clients.ts";

export const exclusive = (lock: string) => ({ lock, mode: Mode.MODE_EXCLUSIVE, permits: 0, limit: 0 });

export const acquireRequest = (locks: readonly string[], changes: Partial<AcquireRequest> = {}): AcquireRequest => ({
  demands: locks.map(exclusive),
  owner: "client",
  under: undefined,
  waitMs: 0n,
  priority: 0,
  lockDelayMs: 0n,
  holdAtLeastMs: 0n,
  metadata: "",
  context: "",
  requestId: "",
  ...changes,
});
export const under = (lease: bigint) => ({ $case: "leaseId", value: lease }) as const;

type Methods = typeof LockServiceService;
type RequestOf<Name extends keyof Methods> = ReturnType<Methods[Name]["requestDeserialize"]>;
type ResponseOf<Name extends keyof Methods> = ReturnType<Methods[Name]["responseDeserialize"]>;

/** Calls a method. Fields that are not given have their defaults. */
export const call = <Name extends keyof Methods>(
  stub: LockServiceClient,
  name: Name,
  fields: Partial<RequestOf<Name>>,
): Promise<ResponseOf<Name>> => {
  const request = { ...LockServiceService[name].requestDeserialize(Buffer.of()), ...fields };
  return unary(stub[name].bind(stub) as never, request);
};

export const openLease = async (stub: LockServiceClient, owner = "client", ttlMs = 600_000n): Promise<bigint> =>
  (await call(stub, "openLease", { owner, ttlMs })).leaseId;
export const acquire = (stub: LockServiceClient, request: AcquireRequest): Promise<AcquireResponse> =>
  call(stub, "acquire", request);
/** A request that waits for its locks. If its test fails in the meantime, only the error of the test is reported. */
export function beginToWait(stub: LockServiceClient, request: AcquireRequest): Promise<AcquireResponse> {
  const response = acquire(stub, { ...request, waitMs: 600_000n });
  response.catch(() => undefined);
  return response;
}
export const release = (stub: LockServiceClient, leaseId: bigint, token: bigint) =>
  call(stub, "release", { leaseId, token });
export const check = async (stub: LockServiceClient, lock: string): Promise<NonNullable<CheckResponse["lock"]>> =>
  (await call(stub, "check", { lock })).lock as NonNullable<CheckResponse["lock"]>;

export const granted = ({ result }: AcquireResponse) => {
  assert.is(
    result?.$case,
    "granted",
    JSON.stringify(result, (_key, value) => (typeof value === "bigint" ? `${value}` : value)),
  );
  if (result?.$case !== "granted") throw new Error("not granted");
  return result.value;
};
