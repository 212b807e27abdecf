// A gRPC server whose ports stand for the nodes of a cluster. It records what a client sends, and responds from its
// table, unless a script takes over. It can also stay silent on the transport, as a stopped process does.

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import { type AddressInfo, createServer, type Server as Listener, type Socket } from "node:net";
import { Metadata, Server, ServerCredentials, type ServerDuplexStream } from "@grpc/grpc-js";
import type { ClientPayload, ServerPayload } from "../../../src/client/threads/messages.ts";
import {
  type ClientMessage,
  LockServiceService,
  SessionRequest,
  type SessionResponse,
} from "../../../src/transport/generated/lockmgr/v1/lock.ts";
import type { Event } from "../../../src/transport/generated/lockmgr/v1/types.ts";
import { freePort } from "../nodes/ports.ts";
import { patienceMs } from "../patience.ts";
import { noLeader, page, Table } from "./table.ts";

export type Kind = ClientPayload["$case"];

/** A TCP connection. All times are those of `performance.now()`. */
export interface Dial {
  readonly at: number;
  readonly socket: Socket;
  /** Ends the silence on the transport. */
  readonly accept: () => void;
}

export interface Stream {
  /** The name of the node. */
  readonly node: string;
  readonly authorization: string;
  isOpen: boolean;
  /** Its messages get no response, unless a script gives one. */
  isSilent: boolean;
  /** The requests that the node has read. */
  readonly batches: { readonly bytes: number; readonly kinds: readonly (Kind | undefined)[] }[];
  /** The node reads nothing until `resume`. */
  readonly pause: () => void;
  readonly resume: () => void;
  readonly send: (id: bigint, message: ServerPayload) => void;
  /** Sends a page with events of the lease. */
  readonly tell: (...events: readonly Partial<Event>[]) => void;
  /** Fails with UNAVAILABLE. */
  readonly end: () => void;
}

export interface Call<Of extends Kind = Kind> {
  readonly kind: Of;
  readonly id: bigint;
  readonly value: Extract<ClientPayload, { $case: Of }>["value"];
  readonly at: number;
  /** The size of a request with only this message. */
  readonly bytes: number;
  readonly stream: Stream;
  /** Default: the response of the table. An error for a hello ends the stream with that status. */
  readonly respond: (response?: ServerPayload) => void;
}

const sizeOf = (messages: ClientMessage[]): number => SessionRequest.encode({ messages }).finish().length;

export class ScriptedNode {
  table = new Table("first");
  /** How long the responses that no script gives take. */
  delayMs = 0;
  /** How many of the next connections stay silent on the transport. */
  silentDials = 0;
  readonly endpoints: string[] = [];
  readonly dials: Dial[] = [];
  readonly streams: Stream[] = [];
  readonly #calls: Call[] = [];
  readonly #handlers = new Map<Kind, (call: never) => void>();
  readonly #cursors = new Map<Kind, number>();
  readonly #changes = new EventEmitter();
  readonly #server = new Server({ "grpc.max_receive_message_length": 64 * 1024 });
  readonly #listeners: Listener[] = [];
  readonly #note: (what: string, details?: unknown) => void;

  constructor(note: (what: string, details?: unknown) => void) {
    this.#note = note;
    this.#server.addService({ session: LockServiceService.session }, { session: this.#serve.bind(this) });
  }

  /** Adds a node. They are named n0, n1 and so on. */
  async listen(credentials = ServerCredentials.createInsecure()): Promise<void> {
    const port = await freePort();
    const name = `n${this.endpoints.length}`;
    const injector = this.#server.createConnectionInjector(credentials);
    const listener = createServer((socket) => this.#dialled(name, socket, () => injector.injectConnection(socket)));
    this.#listeners.push(listener);
    this.endpoints.push(`127.0.0.1:${port}`);
    await once(listener.listen(port, "127.0.0.1"), "listening");
  }

  /** Makes a node refuse connections, as a process that has ended does. The returned function starts it again. */
  refuse(index: number): () => Promise<unknown> {
    const listener = this.#listeners[index] ?? assert.fail(`no node ${index}`);
    const { port } = listener.address() as AddressInfo;
    listener.close();
    for (const { socket } of this.dials) if (socket.localPort === port) socket.destroy();
    return () => once(listener.listen(port, "127.0.0.1"), "listening");
  }

  /** The endpoint of n0. */
  get endpoint(): string {
    return this.endpoints[0] ?? "";
  }

  close(): void {
    for (const listener of this.#listeners) listener.close();
    this.#server.forceShutdown();
    for (const { socket } of this.dials) socket.destroy();
  }

  /** From now on, `handle` gets the messages of this kind, and `next` returns only new ones. */
  on<Of extends Kind>(kind: Of, handle: (call: Call<Of>) => void): void {
    this.#handlers.set(kind, handle);
    this.#cursors.set(kind, this.all(kind).length);
  }

  /** Leaves the messages of these kinds to the script. */
  withhold(...kinds: readonly Kind[]): void {
    for (const kind of kinds) this.on(kind, () => undefined);
  }

  /** Lets the table respond to the further messages of these kinds. */
  resume(...kinds: readonly Kind[]): void {
    for (const kind of kinds) this.#handlers.delete(kind);
  }

  /** Responds to everything again. Ends the streams, so that the client repeats what has no response. */
  recover(): void {
    const mayHaveOpenCalls = this.#handlers.size > 0;
    this.#handlers.clear();
    this.delayMs = 0;
    this.silentDials = 0;
    if (mayHaveOpenCalls) this.endStreams();
  }

  endStreams(): void {
    for (const stream of this.streams) stream.end();
  }

  /** Sends events of the lease on all open streams. */
  tell(...events: readonly Partial<Event>[]): void {
    for (const stream of this.streams) if (stream.isOpen) stream.tell(...events);
  }

  all<Of extends Kind>(kind: Of): Call<Of>[] {
    return this.#calls.filter((call) => call.kind === kind) as unknown as Call<Of>[];
  }

  values<Of extends Kind>(kind: Of): Call<Of>["value"][] {
    return this.all(kind).map(({ value }) => value);
  }

  /** Waits for the next message of this kind. */
  async next<Of extends Kind>(kind: Of): Promise<Call<Of>> {
    const index = this.#cursors.get(kind) ?? 0;
    this.#cursors.set(kind, index + 1);
    await this.until(`the client sends ${kind}`, () => this.all(kind).length > index);
    return this.all(kind)[index] as Call<Of>;
  }

  async until(what: string, isTrue: () => boolean): Promise<void> {
    if (isTrue()) return;
    this.#note(`the script waits until ${what}`);
    const signal = AbortSignal.timeout(patienceMs);
    do {
      await once(this.#changes, "change", { signal }).catch(() => assert.fail(`timed out waiting until ${what}`));
    } while (!isTrue());
  }

  untilClosed(stream: Stream): Promise<void> {
    return this.until(`stream ${this.streams.indexOf(stream)} is closed`, () => !stream.isOpen);
  }

  #changed(what: string, details?: unknown): void {
    this.#note(what, details);
    this.#changes.emit("change");
  }

  #dialled(node: string, socket: Socket, inject: () => void): void {
    const label = `${node} connection ${this.dials.length}`;
    // Only a socket that is read reports its end.
    const chunks: Buffer[] = [];
    const store = (chunk: Buffer) => chunks.push(chunk);
    const accept = () => {
      socket.off("data", store).pause().unshift(Buffer.concat(chunks));
      inject();
    };
    socket.on("error", () => socket.destroy()).on("close", () => this.#changed(`${label} is closed`));
    this.dials.push({ at: performance.now(), socket, accept });
    const isSilent = this.silentDials-- > 0;
    if (isSilent) socket.on("data", store);
    else inject();
    this.#changed(`${label} is ${isSilent ? "silent" : "accepted"}`);
  }

  #serve(wire: ServerDuplexStream<SessionRequest, SessionResponse>): void {
    const node = `n${this.endpoints.indexOf(wire.getHost())}`;
    const label = `${node} stream ${this.streams.length}`;
    let [helloId, lease] = [0n, 0n];
    const send: Stream["send"] = (id, message) => {
      if (!stream.isOpen) return;
      this.#note(`${label} <- ${id} ${message.$case}`, message.value);
      if (message.$case === "welcome") lease = message.value.lease?.leaseId ?? 0n;
      if (message.$case !== "error" || id !== helloId) return void wire.write({ messages: [{ id, message }] });
      const metadata = new Metadata();
      metadata.set("lockmgr-reason", message.value.reason);
      wire.emit("error", { code: message.value.code, details: message.value.message, metadata });
      onEnd();
    };
    const onEnd = () => {
      if (!stream.isOpen) return;
      stream.isOpen = false;
      this.#changed(`${label} is closed`);
    };
    const stream: Stream = {
      node,
      authorization: wire.metadata.get("authorization").join(),
      isOpen: true,
      isSilent: false,
      batches: [],
      pause: () => wire.pause(),
      resume: () => wire.resume(),
      send,
      tell: (...events) => send(helloId, page(++this.table.revision, ...events)),
      end: () => send(helloId, noLeader),
    };
    this.streams.push(stream);
    wire.on("cancelled", onEnd).on("end", () => {
      onEnd();
      wire.end();
    });
    wire.on("data", ({ messages }: SessionRequest) => {
      stream.batches.push({ bytes: sizeOf(messages), kinds: messages.map(({ message }) => message?.$case) });
      for (const each of messages) {
        const { id, message } = each;
        if (message === undefined || !stream.isOpen) continue;
        if (message.$case === "hello") helloId = id;
        const respond = (response = this.table.execute(message, node, lease)) => response && send(id, response);
        this.#changed(`${label} -> ${id} ${message.$case}`, message.value);
        const { $case: kind, value } = message;
        this.#received({ kind, id, value, bytes: sizeOf([each]), at: performance.now(), stream, respond });
      }
    });
  }

  #received(call: Call): void {
    this.#calls.push(call);
    if (call.stream.isSilent) return;
    const handle = this.#handlers.get(call.kind);
    if (handle !== undefined) handle(call as never);
    else if (this.delayMs > 0) setTimeout(call.respond, this.delayMs);
    else call.respond();
  }
}

/** Runs `use` with a new scripted node that has one endpoint. */
export async function withNode(
  use: (node: ScriptedNode) => Promise<void>,
  credentials?: ServerCredentials,
): Promise<void> {
  const node = new ScriptedNode(() => undefined);
  try {
    await node.listen(credentials);
    await use(node);
  } finally {
    node.close();
  }
}
