// The enums of the wire format as the words of the SDK. The numbers are repeated here, because the generated code would
// load the gRPC library into the keeper and into the program's thread. A test compares them.

import type * as wire from "../transport/generated/lockmgr/v1/types.ts";
import type { Demand, Ending, EventKind, Mode } from "./api/views.ts";

/** The word of each number. 0 means unspecified. */
type Words<Word> = readonly [undefined, ...Word[]];

export const modes: Words<Mode> = [undefined, "exclusive", "shared", "semaphore"];
export const endings: Words<Ending> = [undefined, "released", "expired", "revoked", "forced"];
export const waitEnds: Words<"timeout" | "cancelled" | "lease-ended"> = [
  undefined,
  "timeout",
  "cancelled",
  "lease-ended",
];
export const eventKinds: Words<EventKind> = [
  undefined,
  "present",
  "granted",
  "released",
  "expired",
  "revoked",
  "forced",
  "delayed",
  "available",
  "queued",
  "unqueued",
  "proclaimed",
  "yield-asked",
  "deadlock",
];

export const demandToWire = ({ lock, mode, permits, limit }: Demand): wire.Demand => ({
  lock,
  mode: modes.indexOf(mode) as wire.Mode,
  permits: mode === "semaphore" ? permits : 0,
  limit,
});
