// The settings of a node. They are parsed once from flags and environment, validated as a whole, and frozen. Pure
// actors receive only `config`; the rest is for code that opens sockets and files.

import type { Config } from "../actors/core/config.ts";
import type { Millis, NodeId, RegionId } from "../actors/core/scalars.ts";

/** An address to listen on or to connect to. */
export interface Address {
  readonly host: string;
  readonly port: number;
}

/** The ports on which a node listens. They differ from its settings where those are 0. */
export type Ports = Readonly<Partial<Record<"grpc" | "http" | "region", number>>>;

/** The address of another node. The name of a node in another region is not configured: it is learned from the node. */
export interface Peer extends Address {
  readonly regionId: RegionId;
  readonly nodeId: NodeId | null;
}

/** The paths of PEM files. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  /** Null: the authorities that Node.js trusts. */
  readonly ca: string | null;
}

export type OtlpProtocol = "http/protobuf" | "http/json" | "grpc";

/** From the standard variables of OpenTelemetry. A missing number has the default of its SDK. */
export interface Tracing {
  readonly protocol: OtlpProtocol;
  /** The share of traces that are sampled, from 0 to 1. */
  readonly ratio: number;
  /** Whether the caller's decision applies instead, if a request has one. */
  readonly isParentBased: boolean;
  readonly batch: Numbers<"scheduledDelayMillis" | "exportTimeoutMillis" | "maxQueueSize" | "maxExportBatchSize">;
  readonly spanLimits: Numbers<"attributeCountLimit" | "attributeValueLengthLimit">;
}

type Numbers<Name extends string> = Readonly<Partial<Record<Name, number>>>;

export interface Settings {
  /** NODE_ID as configured: unique in its region. */
  readonly nodeName: string;
  readonly config: Config;
  /** gRPC for clients. */
  readonly grpcAddress: Address;
  /** HTTP for clients, health and metrics. */
  readonly httpAddress: Address;
  /** The hosts of web pages that may call this node from a browser. */
  readonly httpOrigins: readonly string[];
  /** For the other nodes, also those of other regions. */
  readonly regionAddress: Address;
  /** For clients. Null: without encryption. */
  readonly tls: TlsFiles | null;
  /** For traffic between nodes. */
  readonly peerTls: TlsFiles | null;
  /** Present with `peerTls`: the hosts at which other nodes reach this one, as far as the settings name them. */
  readonly ownHosts?: readonly string[];
  /** Present if a node with `peerTls` also talks to nodes without TLS. */
  readonly isPeerTlsOptional?: true;
  /** The file that defines the rights of clients. Null: every client may do everything. */
  readonly accessFile: string | null;
  readonly audit: "off" | "manage" | "writes";
  readonly peers: readonly Peer[];
  /** The gRPC addresses of a cluster that this node joins. Empty if it does not join one. */
  readonly join: readonly Address[];
  /** Whether this node creates no cluster if it loses its data. */
  readonly neverFounds: boolean;
  /** `neverFounds` is true for every start at which this file exists. */
  readonly createdFile?: string;
  /** Whether this node writes `createdFile` as soon as it is a member. */
  readonly writesCreatedFile?: true;
  /** Whether `dataDir` is deleted when the node ends. The node then stays alone: a cluster would lose a voter for good. */
  readonly isTemporary?: true;
  readonly joinTokenFile: string | null;
  readonly dataDir: string;
  /**
   * Equal for all nodes of a cluster that was restored from a backup; otherwise null. It is not configured: the node
   * finds it in `dataDir`.
   */
  readonly restoreId: string | null;
  readonly logLevel: "trace" | "debug" | "info" | "warn" | "error" | "fatal" | "silent";
  /** Only a metric reads it. 0: no limit. */
  readonly backupAgeMaxHours: number;
  /** Null: tracing is off. */
  readonly tracing: Tracing | null;
  /** Limits of TTLs. A TTL outside of them is clamped or rejected, depending on the interface. */
  readonly lockMsDefault: Millis;
  readonly lockMsMin: Millis;
  readonly lockMsMax: Millis;
  readonly leaseMsMax: Millis;
  /** How long the node tries to complete a request. A client's own deadline may be shorter. */
  readonly requestMsMax: Millis;
  /** The size of the LMDB map, which is also the maximum size of the database. */
  readonly mapBytes: number;
  /** The maximum size of a request message or an HTTP body. */
  readonly requestBytesMax: number;
  /** The maximum total size of responses that clients have not read yet. */
  readonly responseBytesMax: number;
  readonly connectionsMax: number;
  readonly streamsPerConnectionMax: number;
  /** Whether the two older interfaces use `x-request-id` to deduplicate retries, like `idempotency-key`. */
  readonly isRequestIdHeaderUnique: boolean;
  /** Whether each group of actors has its own thread (see placement.ts), or all actors share one. */
  readonly threads: "separate" | "shared";
  /** The number of threads that serve gRPC. 1 if all actors share a thread. */
  readonly ioThreads: number;
  readonly memory: {
    /** The memory of the whole node. */
    readonly limitBytes: number;
    readonly source: "MEMORY_BYTES_MAX" | "container" | "machine";
    /** The heap limit of each thread. */
    readonly heapBytes: number;
  };
  readonly version: string;
  /** For the log: settings that were accepted, but do not apply as given. Absent if there are none. */
  readonly warnings?: readonly string[];
}

/** Why a node with `isTemporary` neither joins nor is joined. */
export const staysAlone =
  "a node with --dev deletes its data when it ends, so it cannot be in a cluster with other nodes; start it with --data-dir";
