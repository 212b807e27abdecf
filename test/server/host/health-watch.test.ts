import assert from "node:assert/strict";
import { suite } from "uvu";
import { newHealthCheck } from "../../../src/host/health-watch.ts";
import type { HostedActor } from "../../../src/host/placement.ts";

const test = suite("host/health-watch");

/** Plays checks (.), handled messages (m) and responses (r), and returns the reports with the number of their check. */
function reportsOf(script: string, actors: HostedActor[] = ["lock"]): string[] {
  const reports: string[] = [];
  const responses: (() => void)[] = [];
  let [checks, messages] = [0, 0];
  const note = (text: string) => void reports.push(`${checks} ${text}`);
  const check = newHealthCheck(
    [{ name: "t", actors, progress: () => messages, ping: (done) => responses.push(done) }],
    {
      log: { warn: () => undefined, info: () => undefined },
      onHealth: note,
      onHungThreads: (names) => note(`[${names}]`),
      onStuck: () => note("stuck"),
    },
  );
  for (const step of script) {
    if (step === "m") messages++;
    else if (step === "r") responses.pop()?.();
    else if (++checks) check();
  }
  return reports;
}

test("a silent thread is late, then hung, and late for four checks after its response", () => {
  for (const actor of ["lock", "lease", "clients"] as const) {
    assert.deepEqual(reportsOf(".....r.r.r.r.", [actor]), [
      "3 late",
      "4 hung",
      "4 [t]",
      "5 late",
      "5 []",
      "9 responsive",
    ]);
  }
});

test("an idle thread is responsive", () => assert.deepEqual(reportsOf(".r".repeat(100)), []));

test("a thread with a backlog is not hung, but stops the node after a minute of missed checks", () =>
  assert.deepEqual(reportsOf(".m".repeat(121)), ["121 stuck"]));

test("a pause of the process during a check is no hang", () => assert.deepEqual(reportsOf("..r.r"), []));

test("Raft hears neither of its own thread nor of one that serves no locks", () => {
  assert.deepEqual(reportsOf("....", ["raft", "lock"]), ["4 [t]"]);
  assert.deepEqual(reportsOf("....", ["region", "history"]), ["4 [t]"]);
});

test.run();
