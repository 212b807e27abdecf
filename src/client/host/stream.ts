// One gRPC stream to one node. Sends the messages of one callback together, and those that wait for a write.

import { connectivityState, type ServiceError } from "@grpc/grpc-js";
import type { HttpProxy } from "../../system/proxy.ts";
import {
  type ClientMessage,
  LockServiceService,
  type SessionResponse,
} from "../../transport/generated/lockmgr/v1/lock.ts";
import { connectionProblem, status, unknownHostProblem } from "../keeper/errors.ts";
import type { FromStream, Route } from "../keeper/state.ts";
import type { Security } from "../threads/messages.ts";
import { Batches } from "./batches.ts";
import { type NodeClient, nodeClientFor } from "./credentials.ts";

export interface Stream {
  readonly write: (message: ClientMessage) => void;
  readonly close: () => void;
}

type Deliver = (message: FromStream) => void;

const channelOptions = {
  "grpc.max_receive_message_length": 16 * 1024 * 1024,
  "grpc.enable_retries": 0,
  // Even without retries, grpc-js confirms all writes at once that fit into this buffer.
  "grpc.per_rpc_retry_buffer_size": 0,
};

const { path, responseDeserialize } = LockServiceService.session;

/** Calls `deliver` neither before it has returned, nor after `close`. */
export function openStream(route: Route, proxy: HttpProxy | null, security: Security, deliver: Deliver): Stream {
  try {
    const abandon = new AbortController();
    return connect(nodeClientFor(route, proxy, security, channelOptions, abandon.signal), abandon, deliver);
  } catch (cause) {
    // A file may be incomplete while it is replaced.
    const error = { code: status.invalidArgument, message: (cause as Error).message, reason: "" };
    const report = setImmediate(() => deliver({ type: "broken", error }));
    return { write: () => undefined, close: () => clearImmediate(report) };
  }
}

function connect({ client, metadata, authority }: NodeClient, abandon: AbortController, deliver: Deliver): Stream {
  const call = client.makeBidiStreamRequest(path, (bytes: Buffer) => bytes, responseDeserialize, metadata);
  let isOpen = true;
  const batches = new Batches();
  let isFlushing = false;
  let isAnswered = true;

  // B3: gRPC gets one request at a time, because a renewal cannot pass those that it has.
  const flush = () => {
    const request = isOpen ? batches.take() : null;
    isFlushing = request !== null;
    if (request === null) return;
    isAnswered = false;
    call.write(request, flush);
  };
  const report: Deliver = (message) => {
    if (isOpen) deliver(message);
  };
  const broken = (code: number, message: string, reason = "") =>
    report({ type: "broken", error: { code, message, reason } });

  // `waitForReady` would make a channel connect again when it is closed.
  const channel = client.getChannel();
  const checkState = () => {
    const state = channel.getConnectivityState(false);
    if (state === connectivityState.READY) report({ type: "accepted" });
    else if (isOpen) channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, checkState);
  };
  checkState();
  call.on("data", ({ messages }: SessionResponse) => {
    isAnswered = true;
    for (const message of messages) {
      if (message.message?.$case === "welcome") batches.limit = message.message.value.requestBytesMax;
      report({ type: "received", message });
    }
  });
  call.on("error", ({ code, details, message, metadata: trailers }: ServiceError) => {
    const problem = unknownHostProblem(code, details, authority) ?? connectionProblem(details || message);
    broken(code, problem, trailers.get("lockmgr-reason")[0]?.toString());
  });
  call.on("end", () => broken(status.unavailable, "the server closed the session"));
  return {
    write: (message) => {
      try {
        batches.add(message);
      } catch (error) {
        // B4: the keeper handles it like an error of the node, and so cancels a request that it has sent before.
        const problem = `cannot send the request: ${(error as Error).message}`;
        const value = { code: status.invalidArgument, message: problem, reason: "" };
        setImmediate(() =>
          report({ type: "received", message: { id: message.id, message: { $case: "error", value } } }),
        );
      }
      if (!isFlushing) queueMicrotask(flush);
      isFlushing = true;
    },
    close: () => {
      isOpen = false;
      // After an orderly close, TCP would retransmit the requests of a silent stream for a quarter of an hour.
      if (!isAnswered) abandon.abort();
      call.cancel();
      client.close();
    },
  };
}
