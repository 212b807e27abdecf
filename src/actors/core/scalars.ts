// The scalar types of the system. Each is a number or a string at run time, and a separate type at compile time, so
// that a term cannot be used as an index.

declare const unit: unique symbol;
type Branded<Base, Name extends string> = Base & { readonly [unit]: Name };

/** A Raft term. Every election starts a new one. */
export type Term = Branded<number, "Term">;
/** The position of an entry in the replicated log. The first entry has index 1. */
export type LogIndex = Branded<number, "LogIndex">;
/**
 * A number that increases with every grant in the cluster. A resource can reject requests with a lower token than the
 * highest it has seen.
 */
export type FencingToken = Branded<number, "FencingToken">;
/** The id of a lease. Leases that clients open are numbered from 1; see `implicitLease` for the others. */
export type LeaseId = Branded<number, "LeaseId">;
/** The name of a node, unique in its cluster. With several regions it contains the name of the region. */
export type NodeId = Branded<string, "NodeId">;
/** The name of a region. */
export type RegionId = Branded<string, "RegionId">;
/** Identifies a write in all its retries, on every node. */
export type RequestId = Branded<string, "RequestId">;
/** A span of time in milliseconds. */
export type Millis = Branded<number, "Millis">;
/** A moment of this machine's monotonic clock, in milliseconds. It has no meaning on another machine. */
export type Instant = Branded<number, "Instant">;
/**
 * Wall-clock time in milliseconds since 1970. It decides only how far the term and the counters rise: at an election, a
 * restore, the absence of a member, and a contact with another cluster. No lease or wait is measured with it.
 */
export type WallTime = Branded<number, "WallTime">;

export const term = (value: number): Term => value as Term;
export const logIndex = (value: number): LogIndex => value as LogIndex;
export const fencingToken = (value: number): FencingToken => value as FencingToken;
export const leaseId = (value: number): LeaseId => value as LeaseId;
export const nodeId = (value: string): NodeId => value as NodeId;
export const regionId = (value: string): RegionId => value as RegionId;
export const requestId = (value: string): RequestId => value as RequestId;
export const millis = (value: number): Millis => value as Millis;
export const instant = (value: number): Instant => value as Instant;
export const wallTime = (value: number): WallTime => value as WallTime;

/** Regions whose members have plain names as ids: the default of REGION_ID. */
const plainRegion = "default";
/** The id of a member. Node names are unique only in their region. */
export const memberId = (region: RegionId, name: string): NodeId =>
  nodeId(region === plainRegion ? name : `${region}/${name}`);
/** The node name in the id of a member. */
export const memberName = (id: NodeId): string => id.slice(id.indexOf("/") + 1);

/** The id of a request whose client has not chosen one: only its gateway can retry it. */
export const gatewayRequestId = (incarnation: string, count: number): RequestId =>
  requestId(`${incarnation}.${count.toString(36)}`);
/** Ids derived from a client's request id are hashes, which contain no dot. */
export const isGatewayRequestId = (id: RequestId): boolean => id.includes(".");

/** The moment `span` after `moment`. */
export const after = (moment: Instant, span: Millis): Instant => (moment + span) as Instant;
/** The span from `earlier` to `later`. Negative if `later` comes first. */
export const between = (earlier: Instant, later: Instant): Millis => (later - earlier) as Millis;

/** The maximum number of regions. */
export const regionsMax = 16;
/** The maximum number of voters in a region. More would slow down every write and add little fault tolerance. */
export const votersMax = 7;

/** The ids of implicit leases start here: at half of the integers that a double represents exactly. */
const implicitLeaseBase = 2 ** 52;
/**
 * The lease that is opened together with a grant, if the client has none. Its id is derived from the token, which is
 * unique, so that the leases that clients open are numbered 1, 2, 3 …
 */
export const implicitLease = (token: FencingToken): LeaseId => (implicitLeaseBase + token) as LeaseId;
export const isImplicit = (lease: LeaseId): boolean => lease > implicitLeaseBase;

/** The token of the grant that opened this lease, or null for a lease that a client opened. */
export const implicitLeaseToken = (lease: LeaseId): FencingToken | null =>
  isImplicit(lease) ? ((lease - implicitLeaseBase) as FencingToken) : null;
