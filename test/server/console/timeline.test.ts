import { suite } from "uvu";
import * as assert from "uvu/assert";
import { parseEvents } from "../../../src/console/model/event-stream.ts";
import type { Holder, LockEvent, Waiter } from "../../../src/console/model/responses.ts";
import { type Bar, barsOf, lanesMax, timelineOf } from "../../../src/console/model/timeline.ts";

const test = suite("console/timeline");

/** "10 granted a 1": the time, the kind, the owner and the token. */
const eventsOf = (...lines: string[]): LockEvent[] =>
  lines.map((line, revision) => {
    const [atMs, kind = "", owner = "", token = 0] = line.split(" ");
    const rest = { lock: "L", text: "", principal: "", lease_id: owner.charCodeAt(0) };
    return { revision, kind, owner, token: Number(token), at_ms: Number(atMs), ...rest } as LockEvent;
  });

const textOf = ({ owner, kind, fromMs, end }: Bar): string =>
  `${owner} ${kind} ${fromMs ?? "?"}-${end === null ? "" : `${end.atMs} ${end.how}`}`;

test("each grant, wait and lock-delay becomes a bar", () => {
  const events = eventsOf(
    ...["1 granted a 1", "2 queued b", "3 queued c", "4 unqueued c", "5 expired a 1"],
    ...["5 delayed a 1", "7 available a 1", "7 granted b 2"],
  );
  assert.equal(barsOf(events, [], []).map(textOf), [
    "c waited 3-4 unqueued",
    "a held 1-5 expired",
    " delayed 5-7 available",
    "b waited 2-7 granted",
    "b held 7-",
  ]);
});

test("holders and waiters add what is older than the events, but nothing that has ended", () => {
  const holders = [1, 2].map((token) => ({ owner: `h${token}`, token, granted_at_ms: token }) as Holder);
  const waiters = [{ owner: "w", lease_id: 9, asked_at_ms: 3 } as Waiter];
  assert.equal(barsOf(eventsOf("5 released h1 1"), holders, waiters).map(textOf), [
    "h1 held ?-5 released",
    "h2 held 2-",
    "w waited 3-",
  ]);
});

test("a holder that is newer than the events adds no bar", () => {
  const holders = [{ owner: "b", token: 9, granted_at_ms: 0 } as Holder];
  assert.equal(barsOf(eventsOf("1 granted a 1"), holders, []).map(textOf), ["a held 1-"]);
});

test("a timeline has a lane for each owner, and begins with its first bar or its span", () => {
  const events = eventsOf("1000 granted a 1", "2000 released a 1", "3000 granted b 2", "4000 granted a 3");
  const shown = (spanMs: number) => {
    const { fromMs, lanes } = timelineOf(barsOf(events, [], []), { nowMs: 9_000, spanMs });
    return [fromMs, ...lanes.map(({ owner, bars }) => `${owner} ${bars.length}`)];
  };
  assert.equal(shown(Infinity), [1_000, "a 2", "b 1"]);
  assert.equal(shown(2_000), [7_000, "a 1", "b 1"]);
});

test("the holder keeps its lane among any number of waiters", () => {
  const events = eventsOf(...Array.from({ length: 50 }, (_, index) => `1 queued w${index}`), "2 granted holder 1");
  const { lanes, omitted } = timelineOf(barsOf(events, [], []), { nowMs: 9, spanMs: Infinity });
  assert.equal([lanes.length, omitted, lanes[0]?.owner], [lanesMax, 51 - lanesMax, "holder"]);
});

test("a stream gives the same events wherever it is cut", () => {
  const events = eventsOf("1 granted a\u2028\n\nb 1");
  const text = `retry: 1000\n\nid: 1\ndata: ${JSON.stringify({ events })}\n\n: alive\n\nevent: over\ndata: {"code":14}\n\n`;
  for (let cut = 0; cut <= text.length; cut += 1) {
    const first = parseEvents(text.slice(0, cut));
    assert.equal([...first.events, ...parseEvents(first.rest + text.slice(cut)).events], events);
  }
});

test.run();
