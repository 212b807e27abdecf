// Adds the services of the native interface to the gRPC server, with a meter for each method. The unary calls come
// from the table in methods.ts, watches from watch/, and sessions from session/.

import { type MethodDefinition, status } from "@grpc/grpc-js";
import { millis } from "../../../actors/scalars.ts";
import { ClusterServiceService } from "../../generated/lockmgr/v1/cluster.ts";
import { ElectionServiceService, ObserveRequest } from "../../generated/lockmgr/v1/election.ts";
import { LockServiceService, SessionRequest, WatchRequest } from "../../generated/lockmgr/v1/lock.ts";
import type { Service, Services } from "../grpc/call.ts";
import { malformedRequest, strictly } from "../grpc/decode-request.ts";
import { nativeError } from "../grpc/errors.ts";
import type { GrpcError } from "../grpc/message-reader.ts";
import { addUnary, type OpenStreams, type UnaryCall } from "../grpc/unary.ts";
import { keepaliveMs } from "../keepalive.ts";
import type { Meter, Metrics } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import { backupService } from "./backup.ts";
import { withClusterState } from "./cluster-state.ts";
import { beginNative } from "./invoke.ts";
import { setLogLevelMethod } from "./log-level.ts";
import { type NativeMethod, newNativeMethods } from "./methods.ts";
import { newSessionCalls } from "./session/calls.ts";
import { type ClusterUid, newClusterUid } from "./session/cluster-uid.ts";
import { frameBytes } from "./session/outbox.ts";
import { newSession, unreadResponses } from "./session/session.ts";
import { leaders, locks } from "./watch/events.ts";
import { watchService } from "./watch/stream.ts";

export const nativeService = "lockmgr.v1.LockService";
export const electionService = "lockmgr.v1.ElectionService";
export const clusterService = "lockmgr.v1.ClusterService";

interface Context {
  readonly context: RequestContext;
  readonly metrics: Metrics;
  readonly streams: OpenStreams;
  /** The keepalive interval, for tests. */
  readonly keepaliveMs?: number;
}

/** Adds all services of `lockmgr.v1`. */
export function addNativeServices(services: Services, options: Context): void {
  const { context, metrics } = options;
  const meters = new Map<string, Meter>();
  const meterOf = (name: string): Meter => {
    const meter = meters.get(name) ?? metrics.meter(name, "grpc");
    meters.set(name, meter);
    return meter;
  };
  const rows = newNativeMethods(context);
  const streaming = { ...options, keepaliveMs: options.keepaliveMs ?? keepaliveMs };
  const { watch, backUp, session } = LockServiceService;
  const { observe } = ElectionServiceService;
  services.set(
    watch.path,
    watchService(
      locks,
      { decode: strictly(WatchRequest), encode: watch.responseSerialize },
      { ...streaming, meter: meterOf(`${nativeService}/Watch`) },
    ),
  );
  services.set(
    observe.path,
    watchService(
      leaders,
      { decode: strictly(ObserveRequest), encode: observe.responseSerialize },
      { ...streaming, meter: meterOf(`${electionService}/Observe`) },
    ),
  );
  services.set(backUp.path, backupService({ ...options, meter: meterOf(`${nativeService}/BackUp`) }));
  services.set(
    session.path,
    sessionService({ ...streaming, meterOf, cluster: newClusterUid(context), calls: newSessionCalls(rows) }),
  );
  const methods: Readonly<Record<string, unknown>> = {
    ...LockServiceService,
    ...ElectionServiceService,
    ...ClusterServiceService,
  };
  const unary = { ...withClusterState(context, rows), setLogLevel: setLogLevelMethod(context, rows) };
  for (const [key, row] of Object.entries(unary) as [string, NativeMethod<object, object>][]) {
    const definition = { ...(methods[key] as MethodDefinition<object, object>), decode: strictly(row.codec) };
    addUnary(services, context, definition, unaryCall(options, row), meterOf(row.name));
  }
}

/** A unary call of the table. */
const unaryCall = <Request, Response extends object>(
  { context, streams }: Pick<Context, "context" | "streams">,
  method: NativeMethod<Request, Response>,
): UnaryCall<Request, Response> => ({
  waiting: { streams, mayWait: (request) => method.wait(request) > 0 },
  begin: ({ bytes, headers, caller, left, onQueued, receivedAt }, request, done) =>
    beginNative(
      context,
      method,
      { request, size: bytes.length, caller, left, onQueued, receivedAt, carrier: headers },
      done,
    ),
  toError: nativeError,
});

const decodeSession = strictly(SessionRequest);

/** Serves sessions. */
const sessionService = (options: {
  readonly context: RequestContext;
  readonly streams: OpenStreams;
  readonly meterOf: (name: string) => Meter;
  readonly keepaliveMs: number;
  readonly calls: ReturnType<typeof newSessionCalls>;
  readonly cluster: ClusterUid;
}): Service => ({
  type: "bidiStream",
  serve: (call) => {
    const { context, streams, meterOf } = options;
    const { responses } = context.admission;
    const startedAt = context.now();
    const finish = (code: status): void => {
      streams.delete(session.fail);
      meterOf(`${nativeService}/Session`).count(code, 0, millis(context.now() - startedAt));
    };
    const fail = (error: GrpcError): void => {
      finish(error.code);
      call.fail(error);
    };
    const cut = (): void => {
      session.fail(unreadResponses);
      call.cut();
    };
    const session = newSession(
      { ...options, soon: process.nextTick },
      {
        caller: call.caller,
        write: (frame, taken) => {
          const bytes = frameBytes(frame);
          const response = responses.begin(call.caller.socket, bytes.length, cut);
          call.send(bytes, () => {
            responses.end(response);
            taken();
          });
        },
        pause: () => call.pause(),
        resume: () => call.resume(),
        end: (failure) => {
          if (failure !== null) return fail(nativeError(failure));
          finish(status.OK);
          call.end();
        },
        left: () => call.left(),
      },
    );
    streams.add(session.fail, call.caller);
    return {
      message: (bytes) => {
        const request = decodeSession(bytes);
        if (request !== null) return session.received(request, bytes.length);
        session.cancel();
        fail(malformedRequest(call.path));
      },
      halfClosed: session.halfClosed,
      cancelled: (code) => {
        session.cancel();
        finish(code);
      },
    };
  },
});
