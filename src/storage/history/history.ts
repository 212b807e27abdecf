// The history actor: it queues the batches and queries of the lock actor for the history file. No other actor waits
// for it, and it never stops the node. It drops batches that cannot be written, and the file shows them as a gap.

import { dirname, join } from "node:path";
import type { HistoryFacts } from "../../actors/core/facts.ts";
import type { HistoryBatch, HistorySpan } from "../../actors/formats/history.ts";
import type { Result } from "../../actors/formats/operations.ts";
import { bytesOf } from "../../actors/rules/limits.ts";
import { mebi } from "../../config/kinds.ts";
import type { ActorContext, IoActor, IoMessage } from "../../host/io-actor.ts";
import type { Question } from "./jobs.ts";
import { historyPathIn } from "./path.ts";
import { Presence } from "./presence.ts";
import { type HistoryTasks, historyTasks } from "./tasks.ts";

export const queuedBytesMax = 16 * mebi;
export const questionsMax = 64;

/** Times are counted in ticks, so a node that was suspended does not blame the process of the file. */
export const ticks = {
  /** Batches wait this long, so a short-lived node starts no process. After a crash, the log usually has them. */
  hold: 10,
  /** Then the process ends, so an idle node has none. */
  idle: 30,
  /** Then queries are refused, instead of waiting for the task in progress. */
  slow: 20,
  /** Then the process is killed. */
  stuck: 120,
  /** An idle node removes old records this often. */
  trim: 3_600,
  /** A clean stop waits this long. */
  stop: 3,
} as const;

const tooSlow: Result = { type: "historyUnavailable", problem: `the file has not responded for ${ticks.slow} s` };
/** The reason can contain paths, which are not for clients. */
const unreadable: Result = { type: "historyUnavailable", problem: "the log of the node has the reason" };

export async function startHistory(context: ActorContext<"history">): Promise<IoActor<"history">> {
  const actor = new HistoryActor(context);
  if (context.settings.config.node.history === undefined) return actor;
  const timer = setInterval(actor.tick, 1_000).unref();
  return { ...actor, stop: () => actor.stop().then(() => clearInterval(timer)) };
}

export class HistoryActor implements IoActor<"history"> {
  readonly #context: ActorContext<"history">;
  readonly #counts = { batchesDropped: 0, filesReplaced: 0, failing: 0 };
  readonly #questions: Question[] = [];
  #batches: HistoryBatch[] = [];
  #queuedBytes = 0;
  /** Null until the node has the lock of DATA_DIR, and if it keeps no history. */
  #file: HistoryTasks | null = null;
  #working: Promise<void> | null = null;
  /** Null until its file has been read. */
  #presence: Presence | null = null;
  #saving: Promise<void> | null = null;
  #contact = { hasLeader: false, members: 0 };
  #leaderLimit = "";
  #ticksHeld = 0;
  /** Since the last task began. */
  #ticks = 0;
  #stopping: { ticksLeft: number; readonly giveUp: () => void } | null = null;

  constructor(context: ActorContext<"history">) {
    this.#context = context;
    const { dataDir, config } = context.settings;
    const limits = config.node.history;
    if (limits === undefined) return;
    void context.nodeStarted().then(async () => {
      const onReplaced = (): void => void this.#counts.filesReplaced++;
      this.#file = historyTasks({ ...limits, dataDir, path: historyPathIn(dataDir), log: context.log, onReplaced });
      if (this.#questions.length > 0) this.#work();
      const presence = new Presence(join(dirname(historyPathIn(dataDir)), "absences"));
      await presence.load().catch(({ code, message }: NodeJS.ErrnoException) => {
        if (code !== "ENOENT") context.log.warn({ reason: message }, "cannot read the earlier absences of this node");
      });
      this.#presence = presence;
      this.#notePresence();
    });
  }

  readonly inspect = () => {
    const spans = this.#presence?.spans() ?? [];
    return { ...this.#counts, ...(spans.length > 0 && ({ spans } satisfies HistoryFacts)) };
  };

  readonly receive = (message: IoMessage<"history">): void => {
    if (message.type === "record") this.#onBatch(message.batch);
    else if (message.type === "flush") this.#context.post("supervisor", message);
    else if (message.type === "leaderLimit") this.#leaderLimit = message.reason;
    else if (message.type === "contact") {
      this.#contact = message;
      this.#notePresence();
    } else if (this.#questions.length >= questionsMax)
      this.#respond(message, { type: "refused", refusal: "overloaded" });
    else {
      this.#questions.push(message);
      this.#work();
    }
  };

  readonly tick = (): void => {
    this.#notePresence();
    this.#ticks++;
    if (this.#batches.length > 0) this.#ticksHeld++;
    if (this.#stopping !== null) {
      if (--this.#stopping.ticksLeft < 0) this.#stopping.giveUp();
    } else if (this.#working !== null) {
      if (this.#ticks >= ticks.slow) for (const each of this.#questions.splice(0)) this.#respond(each, tooSlow);
      if (this.#ticks % ticks.stuck === 0) void this.#file?.endProcess();
    } else if (this.#ticksHeld >= ticks.hold || this.#ticks >= ticks.trim) this.#work();
    else if (this.#ticks >= ticks.idle) void this.#file?.endProcess();
  };

  readonly stop = async (): Promise<void> => {
    this.#questions.length = 0;
    if (this.#batches.length > 0) this.#work();
    const timeout = new Promise<void>((giveUp) => {
      this.#stopping = { ticksLeft: ticks.stop, giveUp };
    });
    await Promise.race([Promise.all([this.#working, this.#saving]), timeout]);
    await this.#file?.close();
  };

  #notePresence(): void {
    if (this.#presence === null || !this.#contact.hasLeader || this.#stopping !== null) return;
    this.#presence.noteLeader(Date.now(), this.#leaderLimit);
    // The next tick tries again. The history file is in the same folder, and its failures are warnings.
    this.#saving ??= this.#presence
      .save()
      .catch(({ message }: Error) => this.#context.log.debug({ reason: message }, "cannot write the absences"))
      .finally(() => {
        this.#saving = null;
      });
  }

  #withPresence({ query }: Question, result: Result): Result {
    const known = this.#presence?.at(Date.now());
    if (!known || result.type !== "historyPage" || query.after !== "") return result;
    const isAsked = ({ since, until }: HistorySpan): boolean => since <= query.until && until >= query.since;
    const [absences, rejections] = [known.absences.filter(isAsked), known.rejections.filter(isAsked)];
    return { ...result, presence: { since: known.since, absences, rejections, members: this.#contact.members } };
  }

  #onBatch(batch: HistoryBatch): void {
    if (this.#queuedBytes >= queuedBytesMax) {
      this.#drop(1, "the file is written too slowly");
      return;
    }
    this.#batches.push(batch);
    this.#queuedBytes += bytesOf(batch);
    if (this.#queuedBytes >= queuedBytesMax / 8) this.#work();
  }

  #work(): void {
    if (this.#file !== null) this.#working ??= this.#drain(this.#file);
  }

  async #drain(file: HistoryTasks): Promise<void> {
    do {
      // A query needs all batches that came before it.
      const [question] = this.#questions;
      if (this.#batches.length > 0 || question === undefined) await this.#write(file);
      if (question !== undefined) await this.#answer(file, question);
    } while (this.#questions.length > 0 || (this.#stopping !== null && this.#batches.length > 0));
    this.#working = null;
  }

  async #write(file: HistoryTasks): Promise<void> {
    const batches = this.#batches;
    this.#batches = [];
    this.#queuedBytes = this.#ticksHeld = this.#ticks = 0;
    const reply = await file.perform({ type: "write", batches });
    if (reply.type !== "done") return this.#drop(batches.length, reply.reason);
    if (this.#counts.failing === 1) this.#context.log.info("the history is written again");
    this.#counts.failing = 0;
  }

  async #answer(file: HistoryTasks, question: Question): Promise<void> {
    this.#ticks = 0;
    const reply = await file.perform(question);
    // It has been refused in the meantime.
    if (this.#questions[0] !== question) return;
    this.#questions.shift();
    if (reply.type !== "done") {
      this.#context.log.warn({ reason: reply.reason }, "cannot read the history");
      this.#respond(question, unreadable);
    } else if (reply.result !== null) {
      this.#respond(question, this.#withPresence(question, reply.result));
    }
  }

  #drop(batches: number, reason: string): void {
    if (this.#counts.failing === 0) this.#context.log.warn({ reason }, "cannot write the history: it will have a gap");
    this.#counts.failing = 1;
    this.#counts.batchesDropped += batches;
  }

  #respond({ call }: Question, result: Result): void {
    this.#context.post("gateway", { type: "responded", call, result });
  }
}
