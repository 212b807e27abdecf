import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { writeCreatedFile } from "../../../../src/transport/peers/created-file.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { suite } from "../../../support/suite.ts";
import { settingsOf, testContext } from "../actor-context.ts";

const test = suite("transport/peers: CREATED_FILE");

test("a member creates the folder of the file, and only logs an error if it cannot", () => {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, "file"), "");
  const outcomes = ["missing", "file"].map((folder) => {
    const createdFile = join(directory, folder, "created");
    const { settings, log, logged } = testContext<"peers">(settingsOf({ createdFile, writesCreatedFile: true }));
    writeCreatedFile(settings, log);
    return [existsSync(createdFile), ...logged.map(({ msg }) => msg)];
  });
  assert.equal(outcomes, [
    [true],
    [false, "cannot write CREATED_FILE: create it yourself, or set CREATE_CLUSTER=false"],
  ]);
});

test.run();
