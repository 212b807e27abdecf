// The messages between two nodes, and their limits. Both nodes first send their handshakes, and then the messages of
// their actors. The node that accepted the connection can reject it, also later.
// Everything received is validated, so an actor never receives a message that no actor could have sent.

import type {
  AttemptResult,
  Entry,
  ForwardedRequest,
  RaftMessage,
  RegionMessage,
  Stranger,
} from "../../actors/core/messages.ts";
import type { LeaseId, Millis, NodeId, RegionId } from "../../actors/core/scalars.ts";
import { type HistorySpan, historySpan } from "../../actors/formats/history.ts";
import { Writer } from "../../host/codec/bytes.ts";
import { attemptResult, forwardedRequest, regionMessage } from "../../host/codec/channels.ts";
import { raftMessage, since } from "../../host/codec/replication.ts";
import {
  added,
  addedMark,
  type Codec,
  checked,
  codecFor,
  constant,
  decode,
  flag,
  integer,
  list,
  nullable,
  oneOf,
  real,
  record,
  sequence,
  text,
  union,
} from "../../host/codec/schema.ts";
import { takeMessage } from "./stream.ts";

/** Where a node is expected. */
export interface KnownHost {
  readonly host: string;
  /** Null: one of any region. */
  readonly regionId: RegionId | null;
  /** Null: any node of the region. */
  readonly nodeId: NodeId | null;
}

/** The handshake: the identity of a node, and the settings that must be equal on all nodes. */
export interface Hello {
  /** The version of the handshake. */
  readonly version: number;
  readonly nodeId: NodeId;
  /** The node that it expects at this address; null if it knows only the region. */
  readonly toNodeId: NodeId | null;
  readonly clusterId: string;
  readonly regionId: RegionId;
  /** The region that it expects at this address. */
  readonly toRegionId: RegionId;
  /** All regions, sorted. */
  readonly regions: readonly RegionId[];
  readonly voters: readonly NodeId[];
  readonly clockRateErrorMax: number;
  readonly clockAllowanceMs: Millis;
  readonly digestEntries: number;
  /** The port on which the node serves clients with gRPC. */
  readonly clientPort: number;
  /** The cluster that the node belongs to; null if it has not joined one. */
  readonly uid: string | null;
  /** The entry of its log that contains its members. */
  readonly since: Pick<Entry, "index" | "term">;
  /** The id of its data directory. */
  readonly directory: string | null;
  /** The address at which other nodes reach it, if it is known. */
  readonly address: string | null;
  /** The version of lockmgr. */
  readonly software: string;
  /** The highest level of the formats that it understands. */
  readonly level: number;
  /** The hosts of other nodes, as far as it knows them. */
  readonly hosts: readonly KnownHost[];
  /** Whether it exports spans. Only then does it get `tracedRequest`. */
  readonly isTracing: boolean;
  /** See `Introduction`. */
  readonly neverFounds?: boolean;
  /** See `Introduction`. */
  readonly avoidsLeading?: true;
  /** How it serves HTTP, for links to its console. Absent if it has no fixed port. */
  readonly http?: { readonly port: number; readonly isSecure: boolean };
  /** Its log records no data directory for the node that it expects. */
  readonly isTargetNew?: true;
  /** It knows a leader of its cluster. */
  readonly hasLeader?: true;
  /** Means nothing, and is not sent. A mark keeps its position, because later ones can only be read past it. */
  readonly mayHaveFounded?: true;
  /** Like `mayHaveFounded`. */
  readonly knowsStrangers?: true;
  /** The address that it has called, if that is in its settings. */
  readonly toAddress?: string;
  /** Like `mayHaveFounded`. */
  readonly knowsReports?: true;
  /** Like `mayHaveFounded`. */
  readonly knowsClientReports?: true;
}

/**
 * A handshake with this version only asks whether the node could join (see inquiry.ts). It gets the rejection `canJoin`
 * or `cannotJoin`.
 */
export const inquiryVersion = 0;

const knownHost = record<KnownHost>({ host: text, regionId: nullable(text), nodeId: nullable(text) });

const helloFields = {
  version: integer,
  nodeId: text,
  toNodeId: nullable(text),
  clusterId: text,
  regionId: text,
  toRegionId: text,
  regions: list(text),
  voters: list(text),
  clockRateErrorMax: real,
  clockAllowanceMs: real,
  digestEntries: integer,
  clientPort: integer,
  uid: nullable(text),
  since,
  directory: nullable(text),
  address: nullable(text),
  software: text,
  level: integer,
  hosts: list(knownHost),
};
const plainHello = record<Pick<Hello, keyof typeof helloFields>>(helloFields);
const httpPort = record<NonNullable<Hello["http"]>>({ port: integer, isSecure: flag });
/** These are neither a flag nor `addedMark`, so each of the optional fields can be absent. */
const httpMark = 0xfe;
const newTargetMark = 0xfd;
const leaderMark = 0xfc;
const founderMark = 0xfb;
const strangersMark = 0xfa;
const addressMark = 0xf9;
const reportsMark = 0xf8;
const clientReportsMark = 0xf7;

/** Later versions may add fields at the end. A shorter handshake is read too, so that its rejection can say why. */
export const helloCodec: Codec<Hello> = {
  shape: record<Hello>({
    ...helloFields,
    isTracing: flag,
    avoidsLeading: added(constant<true>(true)),
    neverFounds: added(flag),
    http: added(httpPort),
    isTargetNew: added(constant<true>(true)),
    hasLeader: added(constant<true>(true)),
    mayHaveFounded: added(constant<true>(true)),
    knowsStrangers: added(constant<true>(true)),
    toAddress: added(text),
    knowsReports: added(constant<true>(true)),
    knowsClientReports: added(constant<true>(true)),
  }).shape,
  write: (writer, hello) => {
    plainHello.write(writer, hello);
    flag.write(writer, hello.isTracing);
    if (hello.avoidsLeading) writer.byte(addedMark);
    if (hello.neverFounds !== undefined) flag.write(writer, hello.neverFounds);
    if (hello.http !== undefined) {
      writer.byte(httpMark);
      httpPort.write(writer, hello.http);
    }
    if (hello.isTargetNew) writer.byte(newTargetMark);
    if (hello.hasLeader) writer.byte(leaderMark);
    if (hello.mayHaveFounded) writer.byte(founderMark);
    if (hello.knowsStrangers) writer.byte(strangersMark);
    if (hello.toAddress !== undefined) {
      writer.byte(addressMark);
      text.write(writer, hello.toAddress);
    }
    if (hello.knowsReports) writer.byte(reportsMark);
    if (hello.knowsClientReports) writer.byte(clientReportsMark);
  },
  read: (reader) => {
    const hello = plainHello.read(reader);
    const isTracing = !reader.isAtEnd && flag.read(reader);
    const avoids = reader.skipIf(addedMark) && { avoidsLeading: true as const };
    const readMarked = () => ({
      ...(reader.skipIf(httpMark) && { http: httpPort.read(reader) }),
      ...(reader.skipIf(newTargetMark) && { isTargetNew: true as const }),
      ...(reader.skipIf(leaderMark) && { hasLeader: true as const }),
      ...(reader.skipIf(founderMark) && { mayHaveFounded: true as const }),
      ...(reader.skipIf(strangersMark) && { knowsStrangers: true as const }),
      ...(reader.skipIf(addressMark) && { toAddress: text.read(reader) }),
      ...(reader.skipIf(reportsMark) && { knowsReports: true as const }),
      ...(reader.skipIf(clientReportsMark) && { knowsClientReports: true as const }),
    });
    const marked = readMarked();
    const isComplete = reader.isAtEnd || Object.keys(marked).length > 0;
    const later = isComplete ? marked : { neverFounds: flag.read(reader), ...readMarked() };
    reader.skipAll();
    return { ...hello, isTracing, ...avoids, ...later };
  },
};

/** What the node that accepted a connection sends. */
export type Answer = { readonly type: "hello"; readonly hello: Hello } | Rejection;

export interface Rejection {
  readonly type: "rejection";
  readonly code: RejectionCode;
  readonly reason: string;
}

/** `hasCluster`: as `configurationDiffers`, and the node that rejects belongs to a cluster. */
export type RejectionCode =
  "configurationDiffers" | "noHandshake" | "malformed" | "replaced" | "hasCluster" | "canJoin" | "cannotJoin";

// Later versions must be able to read a rejection, so only new codes may be added.
const rejection = {
  code: oneOf<RejectionCode>("rejection", {
    configurationDiffers: 0,
    noHandshake: 1,
    malformed: 2,
    replaced: 3,
    hasCluster: 4,
    canJoin: 5,
    cannotJoin: 6,
  }),
  reason: text,
};
export const answerCodec = union<Answer>("response to the handshake", {
  hello: [0, { hello: helloCodec }],
  rejection: [1, rejection],
});

function encodeMessage<Value>(codec: Codec<Value>, value: Value, isFirst: boolean): Uint8Array {
  const writer = new Writer();
  codec.write(writer, value);
  return takeMessage(writer, isFirst);
}

export const encodeHello = (hello: Hello): Uint8Array => encodeMessage(helloCodec, hello, true);
export const decodeHello = (bytes: Uint8Array): Hello => decode(helloCodec, bytes, "handshake");
export const encodeAnswer = (answer: Answer): Uint8Array => encodeMessage(answerCodec, answer, true);
export const decodeAnswer = (bytes: Uint8Array): Answer => decode(answerCodec, bytes, "handshake");

/** What a member tells the others about itself; see reports.ts. */
export interface HealthReport {
  /** Of the access file in use; empty without one. Only managers get it, because it could confirm a guessed token. */
  readonly accessDigest: string;
  /** Of the CAs that it trusts for clients and for nodes; empty without TLS. */
  readonly trustDigest: string;
  readonly hasAccessFailed: boolean;
  readonly haveKeysFailed: boolean;
  readonly hasCertificateFailed: boolean;
  /** How long its certificates are valid; null without TLS. */
  readonly certificateSeconds: number | null;
  readonly isDiskLow: boolean;
  /** See last-backup.ts. */
  readonly lastBackupAt: number;
  readonly backupAgeMaxHours: number;
  /** The limit at which it rejects all new locks; empty if there is none, or if it does not lead. */
  readonly leaderLimit: string;
  /** The latest periods in which it had a leader and kept a history. */
  readonly historySpans: readonly HistorySpan[];
}

const healthReport = record<HealthReport>({
  accessDigest: text,
  trustDigest: text,
  hasAccessFailed: flag,
  haveKeysFailed: flag,
  hasCertificateFailed: flag,
  certificateSeconds: nullable(real),
  isDiskLow: flag,
  lastBackupAt: integer,
  backupAgeMaxHours: integer,
  leaderLimit: text,
  historySpans: list(codecFor(historySpan)),
});

export interface ReportDetails {
  /**
   * The limits at which it rejects new locks while it leads. A follower reports them too, because it may lead next.
   * `memory-short` concerns the calls at this node, whatever its role.
   */
  readonly limits: readonly string[];
  /** See `LockFacts`. */
  readonly principalsWithoutRoom: readonly string[];
  /** Those with a dropped token that is back in its access file. */
  readonly returnedPrincipals: readonly string[];
}

const reportDetails = record<ReportDetails>({
  limits: list(text),
  principalsWithoutRoom: list(text),
  returnedPrincipals: list(text),
});

/** One of the busiest clients of a member; see client-rates.ts. */
export interface ReportedClient {
  /** Empty if it is unknown, or if there is a `lease`. */
  readonly owner: string;
  /** The lease that the client has named instead of an owner. The node that shows the client looks up its owner. */
  readonly lease: LeaseId | null;
  readonly address: string;
  readonly principal: string;
  readonly perSecond: number;
}

const reportedClient = record<ReportedClient>({
  owner: text,
  lease: nullable(integer),
  address: text,
  principal: text,
  perSecond: real,
});

/** A limit of the access file that has lately rejected a call at a member; see limit-hits.ts. */
export interface LimitHit {
  readonly principal: string;
  readonly limit: string;
}

export interface ClientReport {
  /** Null until the sender has measured an interval. */
  readonly clients: readonly ReportedClient[] | null;
  readonly limitHits: readonly LimitHit[];
}

/** All messages after the handshake contain any number of these, one after the other. */
export type PeerItem =
  | { readonly type: "raft"; readonly message: RaftMessage }
  | { readonly type: "request"; readonly request: ForwardedRequest }
  | { readonly type: "result"; readonly result: AttemptResult }
  | { readonly type: "region"; readonly message: RegionMessage }
  | Rejection
  | { readonly type: "tracedRequest"; readonly request: ForwardedRequest; readonly trace: string }
  /** The sender has met a node of another cluster. */
  | { readonly type: "stranger"; readonly stranger: Stranger }
  | { readonly type: "detailedReport"; readonly report: HealthReport; readonly details: ReportDetails }
  | ({ readonly type: "clientReport" } & ClientReport);

export const peerItem = checked(
  union<PeerItem>("message", {
    raft: [0, { message: raftMessage }],
    request: [1, { request: forwardedRequest }],
    result: [2, { result: attemptResult }],
    region: [3, { message: regionMessage }],
    rejection: [4, rejection],
    tracedRequest: [5, { request: forwardedRequest, trace: text }],
    // The tags 6 and 8 are reserved.
    stranger: [7, { stranger: record<Stranger>({ node: text, address: text, uid: text }) }],
    detailedReport: [9, { report: healthReport, details: reportDetails }],
    clientReport: [
      10,
      { clients: nullable(list(reportedClient)), limitHits: list(record<LimitHit>({ principal: text, limit: text })) },
    ],
  }),
  (item) => (item.type === "raft" && item.message.type === "appendRequest" ? entriesProblem(item.message) : null),
);

/** The entries of an append request follow `previousIndex` without gaps, and have no later term than the leader. */
function entriesProblem({
  entries,
  previousIndex,
  term,
}: Extract<RaftMessage, { type: "appendRequest" }>): string | null {
  let index: number = previousIndex;
  for (const entry of entries) {
    index++;
    if (entry.index !== index) return `expected entry ${index}, found entry ${entry.index}`;
    if (entry.term > term) return `entry ${entry.index} has a later term than its leader`;
  }
  return null;
}

/** The maximum size of a handshake, which anyone can send, and of an answer. */
export const helloBytesMax = 64 * 1024;
/** The maximum size of all other messages. */
export const messageBytesMax = 16 * 1024 * 1024;
/** When a message has this size, the next one begins. */
const messageBytesTarget = 1024 * 1024;
/** The maximum number of bytes queued for a slow peer. Further messages are dropped. */
export const pendingBytesMax = 16 * 1024 * 1024;

export const encodeRejection = (item: Rejection): Uint8Array => encodeMessage(peerItem, item, false);

/** Messages to one node that have not been sent yet. */
export function newPeerMessages() {
  const writer = new Writer();
  let complete: Uint8Array[] = [];
  return {
    /** Adds an item. Returns false if it is larger than a message may be. */
    add: (item: PeerItem): boolean => {
      const start = writer.length;
      writer.append(peerItem, item);
      const isTooLarge = writer.length - start > messageBytesMax - messageBytesTarget;
      if (isTooLarge) writer.truncate(start);
      else if (writer.length >= messageBytesTarget) complete.push(takeMessage(writer));
      return !isTooLarge;
    },
    /** Returns all messages, ready to be sent, and starts again. */
    take: (): readonly Uint8Array[] => {
      const messages = writer.length === 0 ? complete : [...complete, takeMessage(writer)];
      complete = [];
      return messages;
    },
  };
}

/** Decodes a message after the handshake. */
export const decodeItems = (bytes: Uint8Array): readonly PeerItem[] =>
  decode(sequence(peerItem), bytes, "peer message");
