// Fair queuing: round-robin over principals, and within each over its clients. The calls of a client stay in order. A
// principal can open any number of connections, so they must not raise its share.

export interface Waiting {
  /** A session, or else a connection. */
  readonly client: object;
  readonly principal: string | undefined;
  /** What the call counts when the heaviest client is chosen. It is above 0. */
  readonly weight: number;
}

/** The calls of a client, or the queues of a principal's clients, with their total weight. None is empty. */
interface Group<Members> {
  readonly members: Members;
  weight: number;
}
/** V8 finds the first member of a set by skipping all deleted ones, so a queue keeps an iterator that is past them. */
interface Queue<Call> extends Group<Set<Call>> {
  oldest: Call;
  readonly later: Iterator<Call>;
}
type Queues<Call> = Group<Map<object, Queue<Call>>>;

function newQueue<Call>(call: Call): Queue<Call> {
  const members = new Set([call]);
  const later = members.values();
  return { members, weight: 0, oldest: later.next().value as Call, later };
}

export class FairQueue<Call extends Waiting> {
  /** In each map, the entry that is served next comes first. */
  readonly #principals = new Map<string | undefined, Queues<Call>>();
  #weight = 0;

  get weight(): number {
    return this.#weight;
  }

  get isEmpty(): boolean {
    return this.#principals.size === 0;
  }

  add(call: Call): void {
    const { principal, client, weight } = call;
    const queues: Queues<Call> = this.#principals.get(principal) ?? { members: new Map(), weight: 0 };
    const queue = queues.members.get(client) ?? newQueue(call);
    if (queues.weight === 0) this.#principals.set(principal, queues);
    if (queue.weight === 0) queues.members.set(client, queue);
    queue.members.add(call);
    queue.weight += weight;
    queues.weight += weight;
    this.#weight += weight;
  }

  delete(call: Call): void {
    const { principal, client, weight } = call;
    const queues = this.#principals.get(principal);
    const queue = queues?.members.get(client);
    if (queues === undefined || !queue?.members.delete(call)) return;
    queue.weight -= weight;
    queues.weight -= weight;
    this.#weight -= weight;
    if (queue.weight === 0) queues.members.delete(client);
    else if (queue.oldest === call) queue.oldest = queue.later.next().value;
    if (queues.weight === 0) this.#principals.delete(principal);
  }

  /** Advances to the next client whose oldest call may start, and returns that call. It does not delete it. */
  next(mayStart?: (call: Call) => boolean): Call | undefined {
    for (const [principal, queues] of this.#principals) {
      for (const [client, queue] of queues.members) {
        const call = queue.oldest;
        if (mayStart?.(call) === false) continue;
        moveToEnd(queues.members, client, queue);
        moveToEnd(this.#principals, principal, queues);
        return call;
      }
    }
    return undefined;
  }

  /** The oldest call of the same client. */
  oldestOf({ principal, client }: Waiting): Call | undefined {
    return this.#principals.get(principal)?.members.get(client)?.oldest;
  }

  /** The oldest call of the heaviest client of the heaviest principal. */
  heaviest(): Call | undefined {
    const queues = heaviest(this.#principals, 0);
    return queues && heaviest(queues.members, 0)?.oldest;
  }

  /** The same, unless this call would make its own client that. */
  heavierThan({ principal, client, weight }: Waiting): Call | undefined {
    const own = this.#principals.get(principal);
    const queues = heaviest(this.#principals, (own?.weight ?? 0) + weight);
    if (queues !== undefined) return heaviest(queues.members, 0)?.oldest;
    return own && heaviest(own.members, (own.members.get(client)?.weight ?? 0) + weight)?.oldest;
  }

  /** Each client with its queue. A queue stays the same object until it is empty. */
  *queues(): Iterable<readonly [client: object, queue: Readonly<Group<ReadonlySet<Call>>>]> {
    for (const queues of this.#principals.values()) yield* queues.members;
  }

  *[Symbol.iterator](): Iterator<Call> {
    for (const queues of this.#principals.values()) for (const queue of queues.members.values()) yield* queue.members;
  }
}

function heaviest<Each extends Group<unknown>>(groups: Map<unknown, Each>, above: number): Each | undefined {
  let found: Each | undefined;
  for (const group of groups.values()) if (group.weight > (found?.weight ?? above)) found = group;
  return found;
}

function moveToEnd<Key, Value>(map: Map<Key, Value>, key: Key, value: Value): void {
  if (map.size === 1) return;
  map.delete(key);
  map.set(key, value);
}
