// The I/O actor `clients`: serves gRPC and HTTP. It converts requests to messages for the gateway, and the gateway's
// messages to responses. It makes no decisions about locks. A node can have several instances, which serve gRPC on the
// same port. Only the first has what a node needs once: HTTP with the metrics, and the log.

import type { OwnCluster } from "../../actors/core/messages.ts";
import { type NodeId, wallTime } from "../../actors/core/scalars.ts";
import type { ClusterStatus } from "../../actors/formats/operations.ts";
import { slowestFlushIn } from "../../host/batch-times.ts";
import type { ActorContext, IoActor } from "../../host/io-actor.ts";
import { withOwnLevel } from "../../host/logger.ts";
import { MemoryPressure, usedBytes } from "../../host/memory-pressure.ts";
import { ratesKey } from "../client-rates.ts";
import { writeLastBackup } from "../last-backup.ts";
import { LimitHits } from "../limit-hits.ts";
import { openAccess } from "../security/access.ts";
import { auditLog, newAudit } from "../security/audit.ts";
import { clientSettingNames, openCertificates } from "../security/certificates.ts";
import { watchDroppedTokens } from "../security/dropped-tokens.ts";
import { newGrantAudit } from "../security/grant-audit.ts";
import { openRequestObserver } from "../tracing/request-observer.ts";
import { newAdmission } from "./admission/admission.ts";
import { newCutOff } from "./cut-off.ts";
import type { Services } from "./grpc/call.ts";
import { openGrpcServer } from "./grpc/server.ts";
import { addUnaryServices } from "./grpc/services.ts";
import { addHealth, addReflection } from "./grpc/standard-services.ts";
import { addConsole } from "./http/console.ts";
import { addLeasedRoutes } from "./http/legacy-routes.ts";
import { addNodeRoutes } from "./http/node-routes.ts";
import { addOpenApi } from "./http/openapi.ts";
import { addNativeRoutes } from "./http/router.ts";
import { type HttpServer, newHttpServer, openHttpServer } from "./http/server.ts";
import { addHeartbeat } from "./legacy/heartbeat.ts";
import { leasedService } from "./legacy/leased.ts";
import { statelessService } from "./legacy/stateless.ts";
import { newMethods } from "./methods.ts";
import { newMetrics } from "./metrics.ts";
import { type Monitoring, startMonitoring } from "./monitoring/monitoring.ts";
import { leaderProblem, newReadiness } from "./readiness.ts";
import { newLinks, newRegions } from "./regions.ts";
import { type RequestContext, shared, stopping } from "./request-context.ts";
import { newCalls } from "./requests/calls.ts";
import { shedStreams } from "./shedding.ts";
import type { Failure } from "./status-codes.ts";
import { OpenStreams } from "./stream.ts";
import {
  addNativeStreams,
  clusterService,
  electionService,
  historyService,
  leaseService,
  nativeService,
  ticketService,
} from "./v1/services.ts";

/**
 * When the node stops: how long open calls may take to complete, and then how long their responses may take to be sent.
 */
export const graceMs = 1_000;

const accessChanged: Failure = {
  reason: "accessChanged",
  message: "the rights or the credentials of this client have changed; connect again",
};

/** How often transfers, and the credentials of open streams, are checked for their deadlines. */
const sweepMs = 1_000;

const serviceNames = [
  statelessService,
  leasedService,
  nativeService,
  leaseService,
  ticketService,
  electionService,
  clusterService,
  historyService,
];
const listed = [...serviceNames, "grpc.health.v1.Health"];

/** `open` is replaced in tests. */
export const startClients = async (actor: ActorContext<"clients">, open = openAccess): Promise<IoActor<"clients">> => {
  const { now, inspectNode, instance } = actor;
  // A copy, which gets the real port as soon as the server listens.
  const settings = { ...actor.settings };
  const isFirst = instance === 0;
  const log = isFirst ? actor.log : withOwnLevel(actor.log, "silent");
  const observer = await openRequestObserver(actor);
  let clusterStatus: ClusterStatus | null = null;
  let cluster: OwnCluster | null = null;
  const calls = newCalls(observer.post, { instance, instances: settings.ioThreads });
  const pressure = new MemoryPressure(settings.memory.limitBytes, now);
  const admission = newAdmission(settings, now, { pressure, flushMs: slowestFlushIn(actor.batchTimes) });
  const regions = newRegions(settings.config.cluster, log, now);
  const links = newLinks(() => actor.post("region", { type: "listLinks" }));
  const access = open(settings, log);
  const droppedTokens =
    settings.accessFile === null
      ? null
      : watchDroppedTokens(access, { dataDir: settings.dataDir, log, opened: isFirst ? actor.nodeStarted() : null });
  const grantAudit = isFirst ? newGrantAudit(auditLog(log)) : null;
  const streams = new OpenStreams();
  const cutOff = newCutOff(settings.requestMsMax);
  const metrics = newMetrics((time) => void writeLastBackup(settings.dataDir, time, actor.log));
  const context: RequestContext = {
    settings,
    post: observer.post,
    now,
    wallNow: () => wallTime(Date.now()),
    calls,
    admission,
    streams,
    clusterStatus: () => clusterStatus,
    cutOff,
    cluster: () => cluster,
    regions,
    links: links.list,
    inspectNode: shared(() => actor.nodeStarted().then(() => inspectNode())),
    access,
    audit: newAudit(settings.audit, actor.log, { formerPrincipalOf: droppedTokens?.formerPrincipalOf }),
    limitHits: new LimitHits(now),
    meter: metrics.meter,
    logLevel: { get: () => actor.log.level as typeof settings.logLevel, set: actor.setLogLevel },
  };

  access.onChange(() => metrics.keepPrincipals(access.principals().map(({ name }) => name)));
  const services: Services = new Map();
  const served = { context, methods: newMethods(context), metrics };
  addUnaryServices(services, served.methods, metrics);
  addHeartbeat(services, context, metrics);
  addNativeStreams(services, served);
  addReflection(services, listed);
  const setHealth = addHealth(services, serviceNames);
  const { promise: ready, resolve: noteReady } = Promise.withResolvers<void>();
  const readiness = newReadiness({
    leaderWaitMs: settings.config.node.leaderWaitMs,
    hasRegions: () => regions.views().length > 0,
    onChange: (isReady) => {
      setHealth(isReady);
      if (isReady) noteReady();
    },
    // A node is not ready while some of its threads still start.
    catchUp: () => void actor.nodeStarted().then(() => actor.post("gateway", { type: "catchUp", call: instance })),
  });
  const certificates =
    settings.tls === null
      ? null
      : openCertificates(settings.tls, clientSettingNames, log, { settings, revoked: access.revoked });
  const openHttp = (monitoring: Monitoring): Promise<HttpServer> => {
    const app = newHttpServer(settings, context, certificates);
    addLeasedRoutes(app, served);
    addNodeRoutes(app, monitoring, readiness);
    addNativeRoutes(app, served);
    addOpenApi(app, settings);
    addConsole(app);
    return openHttpServer(app, settings, certificates, log);
  };

  const grpc = await openGrpcServer({ services, ...context }, certificates, log);
  settings.grpcAddress = { ...settings.grpcAddress, port: grpc.port };
  const monitoring = isFirst ? startMonitoring({ context, metrics, inspectNode, log }) : null;
  const http = monitoring
    ? await openHttp(monitoring).catch(async (error) => {
        monitoring.stop();
        await grpc.stop(Promise.resolve());
        throw error;
      })
    : null;

  const sweep = startSweep(context);
  if (isFirst && settings.accessFile !== null) {
    const reportQuotas = (): void =>
      actor.post("gateway", { type: "quotas", all: access.principals().map(({ quotas }) => quotas) });
    reportQuotas();
    access.onChange(reportQuotas);
  }

  const ioActor: IoActor<"clients"> = {
    ready,
    ports: { grpc: grpc.port, ...(http && { http: http.port }) },
    receive: (message) => {
      switch (message.type) {
        case "timed":
          return observer.timed(message);
        case "responded":
          observer.responded?.(message);
          return calls.result(message.call, message.result);
        case "waiting":
          return calls.result(message.call, message.result);
        case "watched":
        case "watchTooOld":
        case "backedUp":
        case "counted":
          return calls.watched(message);
        case "caughtUp":
          return readiness.caughtUp();
        case "hungThreads":
          monitoring?.setHungThreads(message.names);
          return readiness.setHungThreads(message.names);
        case "audit":
          return grantAudit?.add(message.events);
        case "regions":
          return regions.update(message);
        case "links":
          return links.received(message.links);
        case "cluster":
          cluster = message;
          return readiness.setWaitingReason(message.waitingReason);
        case "clusterStatus":
          clusterStatus = message.clusterStatus;
          log.info(clusterStatus, describe(clusterStatus, settings.config.node.nodeId));
          monitoring?.update(clusterStatus);
          cutOff.update(clusterStatus.leaderReachable);
          return readiness.update(clusterStatus);
      }
    },
    inspect: () => ({
      // The host adds up the numbers of all instances.
      ...(http === null ? {} : { grpcPort: grpc.port, ready: readiness.problem() === null ? 1 : 0, ...http.inspect() }),
      ...(isFirst && { memoryLimitBytes: settings.memory.limitBytes, memoryUsedBytes: usedBytes() }),
      memoryShort: Number(pressure.hasShortage()),
      callsUnderWay: calls.inProgress(),
      streams: streams.size,
      grpcConnections: grpc.connections(),
      unsentBytes: admission.memory.unsent.used(),
      slowConsumers: admission.memory.responses.aborted(),
      unfinishedBytes: admission.memory.unfinished.used(),
      unfinishedRequestsAborted: admission.memory.requests.aborted(),
      readsRunning: Object.values(admission.queues.reads).reduce((sum, { running }) => sum + running(), 0),
      admissionWaits: admission.queues.calls.waitTimes,
      admissionRejected: admission.queues.calls.rejected,
      [ratesKey(instance)]: admission.callCounts.report(),
      readsWaiting: admission.queues.reads.pages.waiting(),
      watches: admission.streams.watches.used(),
      ...access.inspect(),
      ...(isFirst && droppedTokens?.inspect()),
      ...context.audit.inspect(),
      ...context.limitHits.inspect(),
      ...metrics.inspect(),
      ...monitoring?.inspect(),
    }),
    shed: async (spanMs) => {
      // A node that still leads has found no successor, so its clients have nowhere to go.
      const hasSuccessor = clusterStatus?.leader !== settings.config.node.nodeId;
      const cancelled = calls.endUnnamedWaits();
      if (hasSuccessor) {
        readiness.stop();
        grpc.stopListening();
        await shedStreams({ streams, spanMs, now });
      }
      await cancelled;
      return hasSuccessor;
    },
    stop: async () => {
      clearInterval(sweep);
      cutOff.stop();
      monitoring?.stop();
      access.stop();
      calls.close();
      readiness.stop();
      streams.end(stopping);
      const deadline = newStopDeadline(calls.abandon);
      await Promise.all([grpc.stop(deadline.passed), http?.stop(deadline.passed)]);
      deadline.clear();
      calls.abandon();
      grantAudit?.flush();
      await Promise.all([observer.stop(), droppedTokens?.written()]);
    },
  };
  return ioActor;
};

/** Ends transfers that take too long, and the streams of clients whose rights or credentials are no longer valid. */
function startSweep({ access, admission, streams }: RequestContext): NodeJS.Timeout {
  access.onChange(() => {
    for (const stream of streams) {
      const { caller } = stream;
      if (access.isCurrent(caller)) continue;
      // The client may have a new token, so it is told to connect again even if this one is revoked.
      const isRevoked = access.identify(caller.socket, caller.authorization).problem !== null;
      stream.fail(accessChanged, isRevoked ? "unauthenticated" : accessChanged.reason);
    }
  });
  const sweep = setInterval(() => {
    admission.abortOverdue();
    admission.callCounts.check();
    // This is routine for short-lived tokens. Only a client that returns with the expired one counts as rejected.
    streams.end(accessChanged, ({ until }) => until <= Date.now());
  }, sweepMs);
  return sweep.unref();
}

/**
 * Abandons the open calls after `graceMs`. `passed` resolves after another `graceMs`, in which their responses are
 * sent. The second timer starts when the first has fired, so that a process that was suspended still sends them.
 */
function newStopDeadline(abandon: () => void): { readonly passed: Promise<void>; readonly clear: () => void } {
  let timer: NodeJS.Timeout | undefined;
  const passed = new Promise<void>((resolve) => {
    timer = setTimeout(() => {
      abandon();
      timer = setTimeout(resolve, graceMs);
    }, graceMs);
  });
  return { passed, clear: () => clearTimeout(timer) };
}

const describe = (clusterStatus: ClusterStatus, self: NodeId): string =>
  leaderProblem(clusterStatus) ??
  (clusterStatus.leader === self ? "this node is the leader" : "this node follows the leader");
