// `buf breaking` with its strictest rules, which also protect the names in generated code.

import { join } from "node:path";
import * as assert from "uvu/assert";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { suite } from "../../support/suite.ts";
import { b606a57, released, runNode, today } from "./builds.ts";

const test = suite("released/programs/proto");

const buf = join(today, "node_modules/@bufbuild/buf/bin/buf");

/** The other folders of b606a57 describe its log, its snapshots and the traffic between its nodes. */
const internal = ["log", "peer", "snapshot"].map((name) => `proto/lockmgr/${name}`);

for (const [name, build] of Object.entries({ ...released, ...(b606a57 && { b606a57 }) })) {
  const ignore = build === b606a57 ? internal : [];
  test(`clients that were generated from the schemas of ${name} keep working`, async () => {
    const config = JSON.stringify({ version: "v2", modules: [{ path: "proto" }], breaking: { use: ["FILE"], ignore } });
    const result = await runNode([buf, "breaking", today, "--against", build, "--config", config], {
      BUF_CACHE_DIR: temporaryDirectory(),
    });
    assert.equal(result, { code: 0, stdout: "", stderr: "" });
  });
}

test.run();
