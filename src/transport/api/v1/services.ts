// Adds the streams of the native interface to the gRPC server: watches, backups and sessions.

import type { MethodDefinition } from "@grpc/grpc-js";
import { levelMetadata } from "../../../storage/backup/format.ts";
import { ElectionServiceService, ObserveRequest } from "../../generated/lockmgr/v1/election.ts";
import { BackUpRequest, LockServiceService, SessionRequest, WatchRequest } from "../../generated/lockmgr/v1/lock.ts";
import type { Services } from "../grpc/call.ts";
import { nativeError } from "../grpc/errors.ts";
import { bidiStream, singleRequest, strictly } from "../grpc/services.ts";
import { keepaliveMs as defaultKeepaliveMs } from "../keepalive.ts";
import type { Methods } from "../methods.ts";
import type { Meter, Metrics } from "../metrics.ts";
import type { RequestContext } from "../request-context.ts";
import { serveBackup } from "./backup.ts";
import { newClusterUid } from "./session/cluster-uid.ts";
import { newLeaderCheck } from "./session/leader-check.ts";
import { newSessionMethods } from "./session/methods.ts";
import { Session } from "./session/session.ts";
import { leaders, locks, serveWatch, type WatchKind } from "./watch-stream.ts";

export const nativeService = "lockmgr.v1.LockService";
export const electionService = "lockmgr.v1.ElectionService";
export const leaseService = "lockmgr.v1.LeaseService";
export const ticketService = "lockmgr.v1.TicketService";
export const clusterService = "lockmgr.v1.ClusterService";
export const historyService = "lockmgr.v1.HistoryService";

interface Context {
  readonly context: RequestContext;
  readonly methods: Methods;
  readonly metrics: Metrics;
  /** The keepalive interval, for tests. */
  readonly keepaliveMs?: number;
}

type Codec<Message> = Parameters<typeof strictly<Message>>[0];

export function addNativeStreams(services: Services, options: Context): void {
  const { context, methods, metrics, keepaliveMs = defaultKeepaliveMs } = options;
  const meters = new Map<string, Meter>();
  const newMeter = (name: string): Meter => metrics.meter(name, "grpc");
  const meterOf = (name: string): Meter => meters.getOrInsertComputed(name, newMeter);
  const methodAt = <Request>(path: string, codec: Codec<Request>) => ({
    path,
    decode: strictly(codec),
    toError: nativeError,
    meter: meterOf(path.slice(1)),
  });

  const addWatch = <Request, Message>(
    { path, responseSerialize }: MethodDefinition<Request, Message>,
    codec: Codec<Request>,
    { toOptions, newConverter }: WatchKind<Request, Message>,
  ): void => {
    const service = singleRequest("serverStream", methodAt(path, codec), (stream, request) => {
      const options = toOptions(request);
      if ("type" in options) return stream.fail(options);
      const toMessages = newConverter(options);
      serveWatch(context, stream, { options, keepaliveMs, encode: (page) => toMessages(page).map(responseSerialize) });
    });
    services.set(path, { ...service, isWatch: true });
  };
  const { watch, backUp, session } = LockServiceService;
  addWatch(watch, WatchRequest, locks);
  addWatch(ElectionServiceService.observe, ObserveRequest, leaders);

  const backups = singleRequest("serverStream", methodAt(backUp.path, BackUpRequest), (stream) =>
    serveBackup(
      context,
      stream,
      (content) => backUp.responseSerialize({ content }),
      Number(stream.headers?.[levelMetadata.name] ?? levelMetadata.value),
    ),
  );
  services.set(backUp.path, backups);

  const cluster = newClusterUid(context);
  const checkLeader = newLeaderCheck(context);
  const shared = {
    context,
    methods: newSessionMethods(methods.values()),
    cluster,
    checkLeader,
    meterOf,
    keepaliveMs,
    soon: process.nextTick,
  };
  const sessions = bidiStream(methodAt(session.path, SessionRequest), (stream) => new Session(shared, stream));
  services.set(session.path, sessions);
}
