// `health --expect` on one cluster whose folders have been moved away.

import { deepEqual, doesNotMatch, equal, match, rejects } from "node:assert/strict";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { until } from "../../support/patience.ts";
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
  const line = () => operator.type("lockmgr health --expect cluster");
  match(
    await line(),
    /^healthy: .*; unfinished: the former token of operator .* replace-token cluster operator --finish$/m,
  );
  await operator.type("lockmgr replace-token cluster operator --finish");
  await operator.deliver();
  doesNotMatch(await line(), /unfinished/);

  await operator.type("lockmgr init staging --nodes n1=n1.example,n9=n9.example");
  const foreign = await operator.confirm("--expect", "staging");
  deepEqual([foreign.code, foreign.warnings.map(({ kind }) => kind)], [70, ["folder-differs"]]);
  doesNotMatch(foreign.output, /send|copy|remove/);
  // The nodes do not answer to these credentials.
  const doubtful = await operator.confirm(
    "--expect",
    "staging",
    "--token-file",
    "staging/operator/token",
    "--timeout",
    "1s",
  );
  equal(doubtful.output.match(/"remedy":"no node has named its cluster/g)?.length, 2, doubtful.output);

  // A folder of an older `init` has no record of its certificates.
  renameSync(path("ca/issued"), path("../issued"));
  match(await operator.assertNamed(all), /its certificate is unknown.*renew-certificates/);
  renameSync(path("../issued"), path("ca/issued"));

  await operator.type("lockmgr replace-ca cluster --step 1");
  await operator.deliver();
  match(await line(), /^healthy: .*; unfinished: .* replace-ca cluster --step 2, and then --step 3$/m);

  await operator.type("lockmgr remove-node cluster n3");
  match(await operator.assertNamed(all), /n1"\],"message":"its access.json differs.*member remove n3/);
});

test("a renewal that has issued a revoked name fails the confirmation and --check, until it is repeated", async () => {
  await using operator = new Operator();
  await operator.found();
  await operator.follow("Replace a node", "none");
  const accessFile = operator.cluster.path("ca/access.json");
  const access = readFileSync(accessFile, "utf8");
  writeFileSync(accessFile, access.replace("revoked:n2", "revoked:other"));
  await operator.type("lockmgr renew-certificates cluster");
  writeFileSync(accessFile, access);
  await operator.deliver();
  match(await operator.assertNamed(["n2"]), /the certificate of n2 is revoked.*lockmgr renew-certificates cluster/);
  const check = () => operator.type("lockmgr serve --check --dir hosts/n2");
  await rejects(check(), /the certificate of n2 is revoked.*renew-certificates/);
  // The node has kept its former certificate.
  await until("n2 reports its files", async () =>
    (await operator.type("lockmgr health 2>&1 || true")).includes("n2: the files for TLS"),
  );

  await operator.follow("Renew the certificates", "none");
  match(await check(), /the configuration is valid/);
  await operator.restartAll();
});

test.run();
