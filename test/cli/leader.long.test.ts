// `lockmgr leader transfer` on three real nodes.

import * as assert from "uvu/assert";
import { at, leaderOf, others, withCluster } from "../support/nodes/cluster.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { command } from "./commands.ts";

const test = suite("cli/leader");

test("the leadership goes to the named member or to any other, and not to a stranger", () =>
  withCluster({ size: 3 }, async (cluster) => {
    const [first = 0, second = 0] = others(cluster, await leaderOf(cluster));
    const transfer = (...args: readonly string[]) =>
      command(["leader", "transfer", ...args, "--endpoints", at(cluster.sites, first).grpc]);
    // A member that is still starting, or that the machine has paused, cannot take over.
    const transferred = async (...args: readonly string[]): Promise<string> => {
      let printed = "";
      await until("the transfer succeeds", async () => {
        const { code, stdout } = await transfer(...args);
        printed = stdout;
        return code === 0;
      });
      return printed;
    };
    const { nodeId } = at(cluster.sites, second);
    // After an election or a late success of an attempt, the second transfer may go back to the named member.
    await until("the leadership leaves the named member", async () => {
      assert.is(await transferred(nodeId), `${nodeId} is the leader\n`);
      const { leader } = JSON.parse(await transferred("--json"));
      assert.ok(cluster.sites.some((site) => site.nodeId === leader));
      return leader !== nodeId;
    });
    await until("a leader refuses the stranger", async () => {
      const { code, stderr } = await transfer("nobody");
      assert.is.not(code, 0);
      return stderr.includes("nobody is not a member");
    });
    assert.is((await transfer("")).code, 64);
  }));

test.run();
