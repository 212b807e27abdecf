// Errors as gRPC clients receive them.

import type { status } from "@grpc/grpc-js";
import { type Failure, grpcStatus, reasonWord } from "../status-codes.ts";

export interface GrpcError {
  readonly code: status;
  readonly details: string;
  readonly trailers?: Readonly<Record<string, string>>;
}

/** The gRPC error of a failure. */
export const grpcError = ({ reason, message }: Failure): GrpcError => ({ code: grpcStatus[reason], details: message });

/** The gRPC error of a failure in the native interface, which has the reason in a trailer. */
export const nativeError = (failure: Failure): GrpcError => ({
  ...grpcError(failure),
  trailers: { "lockmgr-reason": reasonWord(failure.reason) },
});
