// `lockmgr log-level` and its HTTP route, with a real node.

import * as assert from "uvu/assert";
import { authorizationOf, startWithAccess } from "../cluster/access/access-clients.ts";
import { at } from "../support/nodes/cluster.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli log-level");

test("an operator changes the level in all threads of one node, and that is audited", async () => {
  const cluster = await startWithAccess({ manager: { manage: ["own/"] }, operator: { manage: [""] } }, "manage");
  try {
    const [node, other] = [at(cluster.nodes, 0), at(cluster.nodes, 1)];
    const run = (name: string, ...args: string[]) =>
      command(["log-level", ...args, "--json", "--endpoints", node.site.grpc], { LOCKMGR_TOKEN: `token-of-${name}` });
    const headers = authorizationOf("operator");
    const post = async ({ site }: typeof node, body: object) =>
      (await fetch(`${site.http}/v1/log-level`, { method: "POST", headers, body: JSON.stringify(body) })).json();

    assert.is((await run("manager", "debug")).code, 77);
    assert.match(JSON.stringify(await post(node, { level: "loud" })), /level must be one of .*debug/);
    const { grpc: endpoint, nodeId } = node.site;
    const { stdout } = await run("operator", "debug");
    assert.equal(JSON.parse(stdout), [{ endpoint, node_id: nodeId, level: "debug", previous_level: "info" }]);
    assert.equal(await post(other, {}), { node_id: other.site.nodeId, level: "info", previous_level: "info" });
    await fetch(`${node.site.http}/v1/locks/seen`, { headers });
    await until("the request is logged", () => /"locks":\["seen"\].*"stagesMs"/.test(node.stdout()));

    await post(node, { level: "silent" });
    await post(node, {});
    // The main thread and `peers` would log these.
    await cluster.kill(1);
    node.signal("SIGTERM");
    await node.ended;
    const lines = node
      .stdout()
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
    const audits = lines.filter(({ operation }) => operation === "setLogLevel");
    assert.equal(
      audits.map(({ principal, logLevel, outcome }) => `${principal} ${logLevel} ${outcome}`),
      ["manager debug forbidden", "operator debug done", "operator silent done", "operator silent done"],
    );
    assert.equal(lines.at(-1), audits.at(-1));
  } finally {
    await cluster.stop();
  }
});

test.run();
