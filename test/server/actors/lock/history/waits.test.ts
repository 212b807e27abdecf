// The history of a period lists the requests that have waited in it, whatever has become of them.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { wallTime } from "../../../../../src/actors/core/scalars.ts";
import type { HistoryQuery } from "../../../../../src/actors/formats/history.ts";
import { stepsMax } from "../../../../../src/actors/lock/history/lasting-holds.ts";
import { acquireAll, cancel, releaseAll } from "../queue-build.ts";
import { RecordingNode, textOf, withStore } from "./build.ts";

const test = suite("the waits in the history");

/** Anna holds x since second 10, and Bert waits since second 20. */
function scenario(name: string, body: (node: RecordingNode, restart: () => RecordingNode) => void): void {
  test(name, () =>
    withStore((store) => {
      const node = new RecordingNode(store).openLeases();
      node.write(10, acquireAll(1, "x"));
      node.write(20, acquireAll(2, "x"), "bert");
      node.flush();
      body(node, () => new RecordingNode(store));
    }),
  );
}

const moment = (second: number) => ({ since: wallTime(second * 1000), until: wallTime(second * 1000) });

function allPages(node: RecordingNode, query: Partial<HistoryQuery> & { readonly limit: number }): string[] {
  const lines: string[] = [];
  let after = "";
  do {
    const page = node.page({ ...query, after });
    assert.ok(page.records.length <= query.limit);
    lines.push(...page.records.map(textOf));
    after = page.next;
  } while (after !== "");
  return lines;
}

for (const selection of [{ lock: "x" }, { prefix: "x" }]) {
  scenario(`a wait is listed while it lasts, during its hold and afterwards (${Object.keys(selection)})`, (node) => {
    const ofBert = (second: number) =>
      node.lines({ ...selection, ...moment(second) }).filter((line) => line.includes("bert"));
    const assertListed = (line: string) => assert.equal([19.999, 20, 30].map(ofBert), [[], [line], [line]]);
    assertListed("x bert 20- waits 1x holder anna 1");
    node.write(5_000, releaseAll(1, 1));
    assertListed("x bert 5000- waited 4980");
    node.write(5_001, releaseAll(2, 2));
    assertListed("x bert 5000-5001 waited 4980 released");
  });
}

scenario("without `withWaits`, a request is listed only from its grant on", (node, restart) => {
  const listed = (reader: RecordingNode, second: number) =>
    [1, 100].map((limit) => allPages(reader, { ...moment(second), limit }).join());
  const behind = restart();
  node.asksForWaits = behind.asksForWaits = false;
  assert.equal(listed(node, 30), ["x anna 10-", "x anna 10-"]);
  behind.replay(node.log);
  node.write(5_000, releaseAll(1, 1));
  for (const reader of [node, behind]) assert.equal(listed(reader, 30), Array(2).fill("x anna 10-5000 released"));
  node.write(5_002, releaseAll(2, 2));
  assert.equal(listed(node, 30), Array(2).fill("x anna 10-5000 released"));
  assert.equal(listed(node, 5_001), Array(2).fill("x bert 5000-5002 waited 4980 released"));
});

scenario("waiting requests are selected by name, prefix and rights, and are no failed runs", (node) => {
  node.write(21, acquireAll(3, ["x", "y"]));
  const queries = [{ lock: "y" }, { prefix: "x" }, { visible: ["w", "y"] }, { lock: "x", visible: ["y"] }];
  const listed = [...queries, { onlyFailed: true } as const].map((query) =>
    node.page(query).records.map(({ lock, owner }) => `${lock} ${owner}`),
  );
  assert.equal(listed.map(String), ["y carl", "x anna,x bert,x carl", "y carl", "", ""]);
});

for (const limit of [1, 2, 3, 4, 7, 8]) {
  scenario(`pages of ${limit} have the holds, then each waiting request once in its order, then the rest`, (node) => {
    node.write(21, acquireAll(1, "🔒.a"));
    node.write(22, acquireAll(3, "x", { priority: 9 }));
    for (const lease of [4, 5]) node.write(23, acquireAll(lease, "🔒.a"));
    node.write(24, acquireAll(6, "x", { wait: 0 }));
    assert.equal(allPages(node, { limit }), [
      "x anna 10-",
      "🔒.a anna 21-",
      "x carl 22- waits 1x holder anna 1",
      "x bert 20- waits 1x holder anna 1",
      "🔒.a dora 23- waits 1x holder anna 2",
      "🔒.a eve 23- waits 1x holder anna 2",
      "x fred 24-24 refused 1x holder anna 1",
    ]);
  });
}

scenario("a later page continues behind a request that has left, and has no new request", (node) => {
  for (const lease of [3, 4]) node.write(21, acquireAll(lease, "x"), `q${lease}`);
  const { next } = node.page({ limit: 2 });
  node.write(22, cancel("q3", 3));
  node.write(23, acquireAll(5, "x"));
  assert.equal(node.page({ after: next }).records.map(textOf), ["x dora 21- waits 1x holder anna 1"]);
});

scenario("a request is found behind more locks than one page examines", (node) => {
  for (let lock = 0; lock <= stepsMax; lock += 1) node.write(40, acquireAll(3, `many/${lock}`));
  assert.equal(allPages(node, { ...moment(30), limit: 100 }), ["x anna 10-", "x bert 20- waits 1x holder anna 1"]);
});

scenario("a request does not still wait if the file already has its end", (node, restart) => {
  node.write(21, acquireAll(3, "x"), "carl");
  node.write(22, acquireAll(4, "x"));
  const behind = restart();
  behind.replay(node.log);
  node.write(40, cancel("carl", 3));
  node.write(50, releaseAll(1, 1));
  node.flush();
  assert.equal(behind.page(moment(30)).records.map(textOf), [
    "x bert 50- waited 30",
    "x dora 22- waits 1x holder anna 1",
    "x carl 21-40 waited 19 givenUp 1x holder anna 1",
    "x anna 10-50 released",
  ]);
});

test.run();
