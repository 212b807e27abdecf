// The sessions of a simulated node. They run the code that ships, from the decoded message to the gateway and back.
// Only the socket, the event loop and the limit on concurrent reads are replaced.

import { status } from "@grpc/grpc-js";
import type { GatewayToClients } from "../../../../src/actors/core/messages.ts";
import { memberName, regionId } from "../../../../src/actors/core/scalars.ts";
import type { FromStream } from "../../../../src/client/keeper/state.ts";
import { newAdmission } from "../../../../src/transport/api/admission/admission.ts";
import { AdmissionQueue } from "../../../../src/transport/api/admission/admission-queue.ts";
import type { ReadQueue } from "../../../../src/transport/api/admission/read-queue.ts";
import { RenewalBatches } from "../../../../src/transport/api/admission/renewal-batches.ts";
import { newTimeSlicer } from "../../../../src/transport/api/admission/time-slicer.ts";
import type { RequestContext } from "../../../../src/transport/api/request-context.ts";
import { newCalls } from "../../../../src/transport/api/requests/calls.ts";
import { type Failure, grpcStatus, reasonWord } from "../../../../src/transport/api/status-codes.ts";
import { OpenStreams } from "../../../../src/transport/api/stream.ts";
import { newNativeMethods } from "../../../../src/transport/api/v1/native-methods.ts";
import { newSessionMethods } from "../../../../src/transport/api/v1/session/methods.ts";
import { Session as NodeSession } from "../../../../src/transport/api/v1/session/session.ts";
import { type SessionRequest, SessionResponse } from "../../../../src/transport/generated/lockmgr/v1/lock.ts";
import { LimitHits } from "../../../../src/transport/limit-hits.ts";
import type { Caller } from "../../../../src/transport/security/access.ts";
import { settingsOf } from "../../../server/config/builders.ts";
import { PipedStream } from "../../../server/transport/api/piped-stream.ts";
import { type Cluster, configOf } from "../machines/cluster.ts";
import { now, post, type SimNode } from "../machines/node.ts";
import { wallNow } from "../machines/node-config.ts";
import { scheduleIn } from "../machines/schedule.ts";

/** A session as its connection sees it. */
export interface Session {
  readonly received: (request: SessionRequest, size: number) => void;
  readonly cancel: () => void;
}

/** The sessions of one process. */
export interface SessionServer {
  readonly accept: (toClient: (message: FromStream) => void) => Session;
  readonly receive: (message: GatewayToClients) => void;
}

export function serveSessions(cluster: Cluster, node: SimNode): SessionServer {
  const { epoch } = node;
  const own = configOf(cluster, node);
  // Simulated ids have no region, like those of this one. So a session names every leader, and clients move.
  const config = { ...own, cluster: { ...own.cluster, regionId: regionId("default") } };
  const settings = { ...settingsOf([]), nodeName: memberName(node.id), config };
  const soon = (run: () => void): void => void scheduleIn(cluster.timetable, 0, () => node.epoch === epoch && run());
  const toGateway: RequestContext["post"] = (message) => {
    if (node.epoch === epoch) post(node, "clients", "gateway", message);
  };
  // The checkers require that no two calls of a run have the same number.
  const calls = newCalls(toGateway, { instance: 1e6 * (epoch * cluster.ids.length + cluster.ids.indexOf(node.id)) });
  const machine = { pressure: { room: () => 2 ** 30, isCritical: () => false }, flushMs: () => 0 };
  const admission = newAdmission(settings, () => now(node), machine);
  const reads: ReadQueue = {
    ...admission.queues.reads.pages,
    add: (read) => read.start(0, 0),
    complete: () => undefined,
  };
  const callIn = (delayMs: number, run: () => void) => {
    let isCancelled = false;
    scheduleIn(cluster.timetable, delayMs, () => node.epoch === epoch && !isCancelled && run());
    return () => {
      isCancelled = true;
    };
  };
  // A run has few clients, and must still collect renewals.
  const renewals = new RenewalBatches(() => now(node), callIn, 4);
  const limits = {
    ...config.node,
    ...machine,
    requestMsMax: settings.requestMsMax,
    room: () => 2 ** 28,
    reserveBytes: 0,
  };
  const slicer = newTimeSlicer(8, soon);
  const eventLoop = {
    ...admission.eventLoop,
    callSlicer: slicer,
    messageSlicer: slicer,
    eventSlicer: slicer,
    renewals,
  };
  const queues = {
    calls: new AdmissionQueue(limits, () => now(node), callIn),
    reads: { ...admission.queues.reads, pages: reads, singleLocks: reads, leaseLists: reads },
  };
  const context = {
    settings,
    post: toGateway,
    now: () => now(node),
    wallNow: () => wallNow(cluster.timetable.now),
    calls,
    streams: new OpenStreams(),
    admission: { ...admission, eventLoop, queues },
    cluster: () => null,
    clusterStatus: () => cluster.crowd.standings.get(node.id) ?? null,
    limitHits: new LimitHits(() => now(node)),
    audit: { includes: () => false, call: () => undefined, operation: () => undefined, inspect: () => ({}) },
  } satisfies Partial<RequestContext> as unknown as RequestContext;
  const shared = {
    context,
    methods: newSessionMethods(Object.values(newNativeMethods(context))),
    meterOf: () => ({ count: () => undefined }),
    keepaliveMs: 2 ** 31 - 1,
    soon,
  };
  return {
    accept: (toClient) => {
      const fail = ({ reason, message }: Failure): void =>
        toClient({ type: "broken", error: { code: grpcStatus[reason], message, reason: reasonWord(reason) } });
      const wire = {
        caller: { socket: {}, identity: null, problem: null } as Caller,
        send: (frame: Uint8Array, taken = () => {}) => {
          for (const message of SessionResponse.decode(frame).messages) toClient({ type: "received", message });
          soon(taken);
        },
        end: () => fail({ reason: "stopping", message: "the server closed the session" }),
        cut: () => fail({ reason: "unread", message: "the server cut the session" }),
        fail,
      };
      const stream = new PipedStream(context, wire);
      const session = new NodeSession(shared, stream);
      return {
        received: (request, length) => session.received(request, { length }),
        cancel: () => void stream.close(status.CANCELLED),
      };
    },
    receive: (message) => {
      if (message.type === "responded" || message.type === "waiting") calls.result(message.call, message.result);
      else if (message.type === "watched" || message.type === "watchTooOld") calls.watched(message);
    },
  };
}
