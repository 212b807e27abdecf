// How `health` corrects the reports of members by their own answers.

import { deepEqual } from "node:assert/strict";
import { suite } from "uvu";
import { correctedWarnings } from "../../src/cli/commands/own-answers.ts";
import type { GetClusterResponse } from "../../src/transport/generated/lockmgr/v1/cluster.ts";

const test = suite("cli/own answers");

/** A warning is "kind nodes". */
const answer = (nodeId: string, listed: readonly string[] = [], digest = "new", clusterUid = "ours") =>
  ({
    clusterUid,
    members: ["a", "b", "c"].map((id) => ({ nodeId: id })),
    node: { nodeId, files: { accessDigest: digest, caDigest: digest, peerCaDigest: digest } },
    health: {
      warnings: listed
        .map((text) => text.split(" "))
        .map(([kind, ids = ""]) => ({ kind, message: kind, nodeIds: ids.split(",") })),
    },
  }) as GetClusterResponse;

const differing = ["access-differs b", "ca-differs b"];
const cases: Record<string, readonly [answers: GetClusterResponse[], expected: readonly string[]]> = {
  "files that all nodes now share": [[answer("a", differing), answer("b", differing), answer("c")], []],
  "files that still differ": [[answer("a", differing), answer("b", [], "old"), answer("c")], differing],
  "files of a member that has not answered": [[answer("a", differing), answer("b")], differing],
  "files that the caller may not see": [["a", "b", "c"].map((id) => answer(id, differing, "")), differing],
  "a failed reload that is corrected": [[answer("a", ["reload-failed b,c"]), answer("b")], ["reload-failed c"]],
  "a failure that no report has yet": [[answer("a", ["disk-low a"]), answer("b", ["disk-low b"])], ["disk-low a,b"]],
  "a backup that only its sender knows": [[answer("a", ["backup-missing a,b"]), answer("b")], []],
  "a backup that no node knows": [[answer("a", ["backup-old a"]), answer("b", ["backup-missing b"])], ["backup-old a"]],
  "a member whose report does not arrive": [[answer("a", ["unknown b"]), answer("b")], ["unknown b"]],
  "a namesake in another cluster": [
    [answer("a", ["token-returned b"]), answer("b", [], "new", "other")],
    ["token-returned b"],
  ],
};

for (const [name, [answers, expected]] of Object.entries(cases)) {
  test(name, () => {
    const warnings = correctedWarnings(answers[0] as GetClusterResponse, answers);
    deepEqual(
      warnings.map(({ kind, nodeIds }) => `${kind} ${nodeIds}`),
      expected,
    );
  });
}

test.run();
