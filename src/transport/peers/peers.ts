// The peers actor: exchanges messages with the other nodes of the cluster, which it knows from the settings and from
// the log. It connects to them when raft has loaded the log. See connections.ts for the streams.

import { X509Certificate } from "node:crypto";
import type { Inspection } from "../../actors/core/actor.ts";
import type { AttemptResult, Contact, ForwardedRequest, Stranger } from "../../actors/core/messages.ts";
import type { NodeId, RegionId } from "../../actors/core/scalars.ts";
import { addressIn, addressText } from "../../config/kinds.ts";
import type { Settings } from "../../config/settings.ts";
import { staysAlone } from "../../config/settings.ts";
import type { ActorContext, IoActor, IoMessage } from "../../host/io-actor.ts";
import { withOwnLevel } from "../../host/logger.ts";
import type { PeersFacts } from "../node-facts.ts";
import { readAccessFile } from "../security/access.ts";
import { type Certificates, openCertificates, peerSettingNames } from "../security/certificates.ts";
import { type Chain, isValidFor } from "../security/trust.ts";
import { type Connections, openConnections, type Target } from "./connections.ts";
import { watchCreatedFile, writeCreatedFile } from "./created-file.ts";
import {
  areOfTwoClusters,
  contactOf,
  differingSetting,
  helloTo,
  introductionOf,
  isTooOld,
  newVetting,
  type PeerIdentity,
} from "./handshake.ts";
import { type HostCheck, newHostCheck } from "./hosts.ts";
import { hostCalledBy, newOwnAddress, type OwnAddress } from "./own-address.ts";
import { isNodeCertificate, trustsEveryCaller } from "./proof.ts";
import { type Answer, type Hello, inquiryVersion, type PeerItem } from "./protocol.ts";
import { lastAnswer, newNotices, newQuestions } from "./questions.ts";
import { type Reports, startReports } from "./reports.ts";
import { openServer, type PeerServer } from "./server.ts";
import { newStrangers } from "./strangers.ts";
import { defaultTimeouts } from "./stream.ts";

const isAmong = (targets: readonly Target[], { host, port }: Target): boolean =>
  targets.some((target) => target.host === host && target.port === port);

/** The addresses of the other members: those of the settings, and those in the log. */
function targetsOf({ peers, config }: Settings, { membership }: PeerIdentity): readonly Target[] {
  if (membership === null) return peers;
  const { members } = membership;
  const configured = peers.filter(({ nodeId }) => nodeId === null || members.some(({ node }) => node === nodeId));
  const known = members.flatMap(({ node, region, address }) =>
    address === null || node === config.node.nodeId ? [] : { ...addressIn(address), regionId: region, nodeId: node },
  );
  return [...configured, ...known.filter((target) => !isAmong(configured, target))];
}

/** Tells raft the members of another region when they are known. */
const founderReport =
  ({ settings, log, post }: ActorContext<"peers">) =>
  (region: RegionId, members: readonly NodeId[]): void => {
    post("raft", { type: "founders", region, members });
    const addresses = settings.peers.filter(({ regionId }) => regionId === region).length;
    log.info({ otherRegion: region, members }, "learned the members of a region");
    if (addresses < members.length)
      log.warn(
        { otherRegion: region, members, addresses },
        "REGION_PEERS lists only some nodes of a region; this node does not connect to the others",
      );
  };

const ownChain = ({ options }: Certificates): Chain => [new X509Certificate(options().cert as Buffer)];

const lossMessages = {
  otherDirectory: "a member has lost its data: it is replaced, and votes again when it has received the log",
  forgotEntries:
    "the data of a member are damaged: it has forgotten entries that it had acknowledged. It is replaced, and votes again when it has received the log. Never restore a DATA_DIR from a copy, and check that its disk honours flushes",
} as const;

const outdated = (cause: Error): Error =>
  new Error(`${cause.message}; this node needs a newer version of lockmgr`, { cause });

/** Tells the actors when a connection is established or lost. */
const linkReports = ({ post }: ActorContext<"peers">, reports: Reports) => ({
  onUp: (node: NodeId, clientAddress: string, httpUrl: string | undefined) => {
    post("gateway", { type: "link", node, clientAddress });
    post("region", { type: "link", node, isUp: true, ...(httpUrl && { httpUrl }) });
    void reports.send();
  },
  onDown: (node: NodeId) => {
    post("gateway", { type: "link", node, clientAddress: null });
    post("region", { type: "link", node, isUp: false });
    reports.forget(node);
  },
});

/** Passes the messages of another node to the actors. */
function deliver(
  { post }: ActorContext<"peers">,
  from: NodeId,
  items: readonly PeerItem[],
  onStranger: (stranger: Stranger, metBy: NodeId) => void,
  reports: Reports,
): void {
  const requests: ForwardedRequest[] = [];
  const results: AttemptResult[] = [];
  for (const item of items) {
    if (item.type === "request") requests.push(item.request);
    else if (item.type === "tracedRequest") requests.push({ ...item.request, trace: item.trace });
    else if (item.type === "result") results.push(item.result);
    else if (item.type === "raft") post("raft", { type: "received", from, message: item.message });
    else if (item.type === "region") post("region", { type: "received", from, message: item.message });
    else if (item.type === "stranger") onStranger(item.stranger, from);
    else if (item.type === "detailedReport") reports.receive(from, { ...item.report, details: item.details });
    else if (item.type === "clientReport") reports.receiveClients(from, item);
  }
  if (requests.length > 0) post("gateway", { type: "forwarded", from, requests });
  if (results.length > 0) post("gateway", { type: "replied", from, results });
}

/** The host comes from the connection, because the settings of a stranger may be a copy of a member's. */
function addressOfCaller({ address }: Hello, host: string): string {
  const port = /:(\d{1,5})$/.exec(address ?? "")?.[1];
  return port === undefined ? host : addressText({ host, port: Number(port) });
}

/** Listens on REGION_PORT, even if no other node is configured. */
export async function startPeers(
  context: ActorContext<"peers">,
  timeouts = defaultTimeouts,
): Promise<IoActor<"peers">> {
  const { settings, log, post, fail } = context;
  // Only a node that joins needs gRPC in this thread.
  const joining = settings.join.length > 0 ? await import("./join.ts") : null;
  /** Null until raft has loaded the log. */
  let identity: PeerIdentity | null = null;
  let hasLeader = false;
  const membership = (): PeerIdentity["membership"] => identity?.membership ?? null;

  const vetting = newVetting(settings, () => identity as PeerIdentity, {
    onFounders: founderReport(context),
    onReturned: (node, directory) => post("raft", { type: "returned", node, directory }),
  });
  const { peerTls, isPeerTlsOptional: isTlsOptional = false } = settings;
  // Only for its revocations. The clients actor logs the problems of this file.
  const access =
    peerTls === null || settings.accessFile === null
      ? undefined
      : readAccessFile(settings.accessFile, withOwnLevel(log, "silent"));
  const revoked = (): ReadonlySet<string> => access?.value().revoked ?? new Set();
  const certificates =
    peerTls === null ? null : openCertificates(peerTls, peerSettingNames(settings), log, { settings, revoked }, access);
  const isOfNode = (chain: Chain): boolean =>
    certificates === null || isNodeCertificate(chain, ownChain(certificates), settings);
  const hosts = certificates === null ? null : newHostCheck(settings, membership, isOfNode);
  /** Null for a connection without TLS. It proves nothing, so the rules of a node without certificates apply to it. */
  const hostsFor = (chain: Chain): HostCheck | null => (isTlsOptional && chain.length === 0 ? null : hosts);
  const hostProblem = (theirs: Hello, chain: Chain): string | null => hostsFor(chain)?.problemOf(theirs, chain) ?? null;
  const hello = (target: Pick<Target, "regionId" | "nodeId">): Hello => ({
    ...helloTo(target, settings, { ...(identity as PeerIdentity), hasLeader }),
    address: ownAddress.get(),
    ...(createdFile.hasAppeared() && { neverFounds: true }),
  });
  const ownAddress: OwnAddress = newOwnAddress({
    settings,
    log,
    membership,
    port: () => server.port,
    isCertified: certificates === null ? null : (host) => isValidFor(ownChain(certificates), host),
    onFound: (theirs) => post("raft", { type: "introduced", introduction: introductionOf(hello(theirs)) }),
    reconnect: () => connections.reconnect(),
  });
  const questions = newQuestions(context);
  const notice = newNotices(log);
  const isProven = (theirs: Hello, chain: Chain): boolean =>
    hostsFor(chain) === null ? trustsEveryCaller(settings) : !hostProblem(theirs, chain) || isOfNode(chain);
  /** `place` is the host of a caller, or what this node has called. */
  function contact(theirs: Hello, chain: Chain, place: string | Target): Contact {
    const isCaller = typeof place === "string";
    const address = isCaller ? addressOfCaller(theirs, place) : addressText(place);
    return contactOf(theirs, { address, isCaller, isProven: isProven(theirs, chain) });
  }

  const strangers = newStrangers(log);
  function onStranger(stranger: Stranger, metBy: NodeId): void {
    strangers.add(stranger, metBy);
    post("raft", { type: "strangerMet" });
  }

  /** The founding actor answers inquiries, and the members of other clusters. */
  function intercept(theirs: Hello, chain: Chain, host: string): Promise<Answer | null> | null {
    const ours = hello(theirs);
    const isInquiry = theirs.version === inquiryVersion;
    if (!isInquiry && (isTooOld(theirs) || !areOfTwoClusters(theirs, ours))) return null;
    const question = isInquiry
      ? ({ type: "inquired", differing: differingSetting(theirs, ours) } as const)
      : ({ type: "met" } as const);
    return questions
      .ask((ticket) => ({ ...question, ticket, contact: contact(theirs, chain, host) }))
      .then((answer) => {
        // The caller may also be left from the cluster before a restore. It then keeps running, and only this says why.
        if (answer.code === "showCluster")
          log.warn({ peer: theirs.nodeId, reason: vetting.check(theirs, ours) }, "peer connection rejected");
        return lastAnswer(answer, ours);
      });
  }

  let onItems = (from: NodeId, items: readonly PeerItem[]): void => deliver(context, from, items, onStranger, reports);

  /** The last handshake of each node. */
  const handshakes = new Map<NodeId, Hello>();
  /** Only for the list of members: the host of a founder may be in the settings of the others alone. */
  let calledAt: string | undefined;

  function check(theirs: Hello, chain: Chain, place: string | Target): string | null {
    // Before the host is checked: an empty node may know no hosts, and this only prevents a second cluster.
    post("founding", { type: "met", contact: contact(theirs, chain, place), ticket: null });
    const problem =
      hostProblem(theirs, chain) ?? vetting.check(theirs, hello(typeof place === "string" ? theirs : place));
    if (problem !== null) return problem;
    hostsFor(chain)?.learn(theirs);
    handshakes.set(theirs.nodeId, theirs);
    ownAddress.onHandshake(theirs);
    calledAt = hostCalledBy(theirs, settings) ?? calledAt;
    post("raft", { type: "introduced", introduction: introductionOf(theirs) });
    return null;
  }

  const server = await openServer({
    address: settings.regionAddress,
    certificates,
    isTlsOptional,
    timeouts,
    log,
    isReady: () => identity !== null,
    intercept: settings.isTemporary ? rejectAsTemporary : intercept,
    responseTo: (theirs, chain, host) => check(theirs, chain, host) ?? hello(theirs),
    isAcquainted: (theirs, chain) =>
      theirs.uid !== null && theirs.uid === identity?.membership?.uid && !hostProblem(theirs, chain),
    hasCluster: () => identity?.membership != null,
    onItems: (from, items) => onItems(from, items),
    onUp: (theirs, stream) => connections.use(theirs, stream),
    onDown: (node, stream) => connections.leave(node, stream),
    onUnreadableEntry: (error) => fail(outdated(error)),
  });

  const reports: Reports = startReports(context, handshakes, (node) => connections.to(node));
  const connections = openConnections({
    timeouts,
    log,
    helloTo: (target) => ({
      ...hello(target),
      ...(isAmong(settings.peers, target) && { toAddress: addressText(target) }),
    }),
    certificates,
    isTlsOptional,
    check,
    onItems: (from, items) => onItems(from, items),
    ...linkReports(context, reports),
    onConnected: (theirs, ends) => void ownAddress.onConnected(theirs, ends),
    onAsked: (target, hasCluster) => post("founding", { type: "asked", place: addressText(target), hasCluster }),
  });

  const createdFile = watchCreatedFile(settings, {
    hasCluster: () => membership() !== null,
    helloMs: timeouts.helloMs,
    reconnect: connections.reconnect,
  });

  let stopJoining = (): void => undefined;
  let leaving: NodeJS.Timeout | undefined;

  function onMembers(next: PeerIdentity): void {
    if (identity === null) warnAboutNonMembers(next);
    const former = identity === null ? [] : targetsOf(settings, identity);
    identity = next;
    if (next.since.index > 0) writeCreatedFile(settings, log);
    connections.connectTo([...targetsOf(settings, next), ...former]);
    clearTimeout(leaving);
    // A removed node still receives the responses to the requests of its clients, such as the one to remove it.
    leaving = setTimeout(disconnectOthers, timeouts.closeMs, next);
  }

  function disconnectOthers(current: PeerIdentity): void {
    connections.connectTo(targetsOf(settings, current));
    server.recheck((theirs, chain) => hostProblem(theirs, chain) ?? vetting.check(theirs, hello(theirs)));
  }

  function warnAboutNonMembers({ membership }: PeerIdentity): void {
    if (membership === null) return;
    const peers = settings.peers.flatMap(({ nodeId }) => nodeId ?? []);
    const others = peers.filter((peer) => !membership.members.some(({ node }) => node === peer));
    if (others.length === 0) return;
    const remedy = "it only matters for a new cluster; start new nodes with --join";
    log.warn({ peers: others }, `RAFT_PEERS lists nodes that are not members: ${remedy}`);
  }

  function reportContact(): void {
    post("history", { type: "contact", hasLeader, members: identity?.membership?.members.length ?? 0 });
  }

  function receive(message: IoMessage<"peers">): void {
    const way = "to" in message ? connections.to(message.to) : undefined;
    switch (message.type) {
      case "members":
        post("founding", message);
        onMembers(message);
        if (hasLeader) reportContact();
        break;
      case "led":
        hasLeader = message.hasLeader;
        return reportContact();
      case "dataLost":
        return log.warn({ member: message.node }, lossMessages[message.problem]);
      case "answer":
        return questions.onAnswer(message);
      case "notice":
        return notice(message.notice, message.peer);
      case "joining":
        if (!message.isOn) return stopJoining();
        stopJoining =
          joining?.joinCluster(context, questions, identity?.directory ?? "", ownAddress.get()) ?? stopJoining;
        break;
      case "giveWay":
        // The other cluster may already have a stream, and its entries must not mix with those of this one.
        onItems = () => undefined;
        break;
      case "stranger":
        for (const node of handshakes.keys()) connections.to(node)?.send(message);
        return onStranger(message.stranger, settings.config.node.nodeId);
      case "send":
        way?.send({ type: "raft", message: message.message });
        break;
      case "forward":
        for (const request of message.requests) {
          const { trace } = request;
          const isTraced = trace !== undefined && handshakes.get(message.to)?.isTracing;
          way?.send(isTraced ? { type: "tracedRequest", request, trace } : { type: "request", request });
        }
        break;
      case "reply":
        for (const result of message.results) way?.send({ type: "result", result });
        break;
      case "sendRegionMessage":
        way?.send({ type: "region", message: message.message });
        break;
    }
  }

  return {
    receive,
    ports: { region: server.port },
    inspect: (): Pick<PeersFacts, "addresses" | "hasCreatedFile"> & Inspection => ({
      ...inspect(server, connections, certificates),
      ...(access && { accessDigest: access.value().digest }),
      ...strangers.inspect(),
      ...reports.inspect(),
      hasCreatedFile: createdFile.hasAppeared() ? 1 : 0,
      addresses: [
        ...connections.addresses(),
        ...(calledAt === undefined
          ? []
          : [[settings.config.node.nodeId, { host: calledAt, port: server.port }] as const]),
      ].map(([node, address]) => [node, addressText(address)] as const),
      ...(certificates !== null && { cleartextAllowed: Number(isTlsOptional) }),
    }),
    stop: async () => {
      stopJoining();
      ownAddress.stop();
      createdFile.stop();
      access?.stop();
      reports.stop();
      clearTimeout(leaving);
      const links = connections.links();
      await Promise.all(links.map((link) => link.close()));
      server.close();
    },
  };
}

function inspect(server: PeerServer, connections: Connections, certificates: Certificates | null): Inspection {
  const states = connections.links().map((link) => link.inspect());
  const sum = (count: (state: (typeof states)[number]) => number): number =>
    states.reduce((total, state) => total + count(state), 0);
  const { open, refused, clearText } = server.inspect();
  return {
    port: server.port,
    linksUp: connections.up(),
    linksResting: sum(({ resting }) => (resting ? 1 : 0)),
    messagesDropped: connections.dropped(),
    pendingBytes: sum(({ pendingBytes }) => pendingBytes),
    streamsOpen: open,
    streamsRefused: refused,
    ...(certificates !== null && {
      ...certificates.inspect(),
      cleartextConnections: clearText + sum(({ isClearText }) => Number(isClearText)),
    }),
  };
}

/** A node with a temporary directory accepts no other node, and never gives way to a cluster that names it. */
async function rejectAsTemporary({ version }: Hello): Promise<Answer> {
  const code = version === inquiryVersion ? "cannotJoin" : "configurationDiffers";
  return { type: "rejection", code, reason: staysAlone };
}
