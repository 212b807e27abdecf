// What a step of a pipeline does if something goes wrong while it passes its lock on.

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { type ScriptedNode, withNode } from "../support/scripted-node/node.ts";
import { forbidden, leaseUnknown, noLeader, unexpected } from "../support/scripted-node/table.ts";
import { suite } from "../support/suite.ts";
import { command, endCommands, startCommand } from "./commands.ts";

const test = suite("cli/pipeline faults");
test.after.each(endCommands);

function startStep(node: ScriptedNode) {
  const file = join(temporaryDirectory(), "ticket");
  const args = ["run", "a", "--ttl", "10m", "--detach", "1h", "--save-ticket", file, "--", "true"];
  return { ...startCommand(args, { LOCKMGR_ENDPOINTS: node.endpoint }), saved: () => readFileSync(file, "utf8") };
}

const resultsAt = (node: ScriptedNode) => node.values("release").map(({ result }) => result?.outcome?.value);

test("a step repeats its detach with the same request id, and sends no result", () =>
  withNode(async (node) => {
    const responses = [noLeader];
    node.on("detach", ({ respond }) => respond(responses.shift()));
    const step = startStep(node);
    assert.equal([await step.ended, step.saved()], [{ code: 0, stdout: "", stderr: "" }, "ticket-1\n"]);
    const [first, second] = node.values("detach");
    assert.equal([second, first?.ttlMs, resultsAt(node), node.table.held], [first, 3_600_000n, [undefined], ["a"]]);
  }));

test("a step that gets no ticket undoes the detach, which the service may have executed", () =>
  withNode(async (node) => {
    node.on("detach", ({ value, respond }) => {
      node.table.execute({ $case: "detach", value }, "n0", value.leaseId);
      respond(unexpected);
    });
    const step = startStep(node);
    const { code, stderr } = await step.ended;
    assert.match(stderr, /exit code 0, but the lock was not passed on: scripted: unexpected\n$/);
    assert.equal([code, step.saved(), resultsAt(node), node.table.held], [70, "", [70], []]);
  }));

test("a step says how long the lock may stay held if it cannot undo the detach", () =>
  withNode(async (node) => {
    node.on("detach", ({ respond }) => respond(unexpected));
    node.on("cancel", ({ respond }) => respond(forbidden));
    assert.match((await startStep(node).ended).stderr, /; the lock may stay held for 1h\n$/);
  }));

test("a step whose lease has ended before the detach exits with 20", () =>
  withNode(async (node) => {
    node.on("detach", ({ respond }) => respond(leaseUnknown));
    const step = startStep(node);
    assert.equal([(await step.ended).code, step.saved()], [20, ""]);
  }));

test("a signal during the detach releases the ticket as a failure instead of saving it", () =>
  withNode(async (node) => {
    node.withhold("detach");
    const step = startStep(node);
    const { respond } = await node.next("detach");
    step.signal("SIGTERM");
    respond();
    const { code } = await step.ended;
    assert.equal([code, step.saved(), node.values("takeOver")[0]?.ticket], [143, "", "ticket-1"]);
    assert.is(node.values("release").find(({ token }) => token === 2n)?.result?.outcome?.value, 143);
  }));

test("a step that cannot take its unsaved ticket back still releases it", () =>
  withNode(async (node) => {
    node.withhold("detach");
    node.on("takeOver", ({ respond }) => respond(unexpected));
    const step = startStep(node);
    const { respond } = await node.next("detach");
    step.signal("SIGTERM");
    respond();
    assert.equal([(await step.ended).code, node.values("releaseTicket")[0]?.ticket], [143, "ticket-1"]);
  }));

/** A ticket in the format of the service, for the token 7. */
const ticket = `lmt1${Buffer.from(`${"00".repeat(15)}07${"00".repeat(14)}`, "hex").toString("base64url")}`;

test("a step that cannot read its ticket's owner leaves the ticket unused, unless it has its own values", () =>
  withNode(async (node) => {
    node.on("verify", ({ respond }) => respond(unexpected));
    const step = async (...options: string[]) => {
      const args = ["run", "a", "--ticket", ticket, ...options, "--", "true"];
      return (await command(args, { LOCKMGR_ENDPOINTS: node.endpoint })).code;
    };
    assert.equal([await step(), node.values("verify")[0]?.token, node.values("takeOver")], [70, 7n, []]);
    assert.is(await step("--owner", "me", "--metadata", ""), 0);
  }));

test("a cleanup that cannot record the failure says so, and still releases the ticket", () =>
  withNode(async (node) => {
    node.on("listLocks", ({ respond }) => respond(unexpected));
    const ended = await command(["release", "--ticket", `${ticket}.exit-3`], { LOCKMGR_ENDPOINTS: node.endpoint });
    const stderr = "lockmgr: the history lacks the exit code 3 of this pipeline: scripted: unexpected\n";
    assert.equal([ended, node.values("releaseTicket")[0]?.ticket], [{ code: 0, stdout: "released\n", stderr }, ticket]);
  }));

test("the ticket is saved before the step waits for anything else", () =>
  withNode(async (node) => {
    node.withhold("release");
    const step = startStep(node);
    const { respond } = await node.next("release");
    assert.is(step.saved(), "ticket-1\n");
    respond();
    assert.is((await step.ended).code, 0);
  }));

test("the cleanup fails if the service refuses it, and contacts no service for an empty file", () =>
  withNode(async (node) => {
    node.on("releaseTicket", ({ respond }) => respond(forbidden));
    const file = join(temporaryDirectory(), "ticket");
    const cleanUp = async (text: string) => {
      writeFileSync(file, text);
      return (await command(["release", "--ticket-file", file], { LOCKMGR_ENDPOINTS: node.endpoint })).code;
    };
    assert.equal([await cleanUp("\n"), node.dials.length], [0, 0]);
    assert.equal([await cleanUp("ticket-1.exit-3\r\n"), node.values("releaseTicket")[0]?.ticket], [77, "ticket-1"]);
  }));

test.run();
