// `health --expect` on one cluster whose folders have been moved away.

import { match } from "node:assert/strict";
import { renameSync } from "node:fs";
import { suite } from "../../support/suite.ts";
import { Operator } from "./operator.ts";

const test = suite("the confirmation of a change");
const all = ["n1", "n2", "n3"];

test("names the nodes after a mistake, also without their endpoints, a valid token or a record", async () => {
  await using operator = new Operator();
  const { path, profile } = operator.cluster;
  await operator.found();
  await operator.follow("Add a principal", "an old ca");
  await operator.follow("Renew the certificates", "another node's files");

  await operator.type("lockmgr replace-token cluster operator");
  const [first = ""] = profile("operator").endpoints.split(",");
  match(await operator.assertNamed(all, "--endpoints", first), /rejects the credentials/);
  await operator.deliver();
  await operator.assertConfirmed();

  // 0.4.0 records no certificates.
  renameSync(path("ca/issued"), path("../issued"));
  match(await operator.assertNamed(all), /its certificate is unknown.*renew-certificates/);
  renameSync(path("../issued"), path("ca/issued"));

  await operator.type("lockmgr remove-node cluster n3");
  match(await operator.assertNamed(["n3"]), /member remove n3/);
});

test.run();
