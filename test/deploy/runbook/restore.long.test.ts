// The end of "Restore the cluster" in RUNBOOK.md, with a real Prometheus and the shipped alert rules.

import { deepEqual, doesNotMatch, equal, fail, match } from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { sendHttp } from "../../interop/proxies/deployment.ts";
import { needing } from "../../support/needs.ts";
import { until } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { suite } from "../../support/suite.ts";
import { startPrometheus } from "../prometheus.ts";
import { commandsOf } from "../secure-cluster.ts";
import { Operator } from "./operator.ts";

const test = suite("the end of a restore");

needing("micromamba", test)("the confirmation has no warning, and the runbook announces the alert", async () => {
  await using operator = new Operator();
  const { path, httpPort } = operator.cluster;
  await operator.found();
  const proof = { caFile: path("operator/ca.pem"), token: readFileSync(path("operator/token"), "utf8").trim() };
  const post = async (route: string, body: object) => {
    const response = await sendHttp({ httpPort: httpPort("n1") ?? fail() }, { proof }, { path: route, body });
    const answer = await text(response);
    equal(response.statusCode, 200, answer);
    return JSON.parse(answer);
  };
  const { lease_id } = await post("/v1/leases", { owner: "old", ttl_ms: 600_000 });
  await post("/v1/locks/restored:acquire", { lease_id });
  await operator.follow("Restore the cluster", "none");

  match(await operator.type("lockmgr health --expect cluster"), /no backup is known/);
  for (const line of commandsOf("RUNBOOK", "Restore the cluster").at(-1) ?? fail())
    doesNotMatch(await operator.type(line), /no backup is known/);

  const job = {
    job_name: "lockmgr",
    scheme: "https",
    tls_config: { ca_file: proof.caFile },
    authorization: { credentials: proof.token },
    static_configs: [{ targets: operator.running().map((node) => `127.0.0.1:${httpPort(node)}`) }],
  };
  const prometheus = await startPrometheus({
    rule_files: [join(root, "deploy/prometheus/rules.yml")],
    scrape_configs: [job],
  });
  try {
    await until("Prometheus reaches all nodes", async () => (await prometheus.query("up == 1")).length === 3);
    const alert = 'ALERTS{alertname="LockmgrLocksLost", alertstate="firing"}';
    deepEqual(await prometheus.query(alert), []);
    // Shortens the wait for the expiry of the restored lease.
    await post(`/v1/leases/${lease_id}:setTtl`, { ttl_ms: 1_000 });
    await until("the alert fires", async () => (await prometheus.query(alert)).length > 0);
    match(readFileSync(join(root, "docs/operate/RUNBOOK.md"), "utf8"), /^\| Restore the cluster \|.*LockmgrLocksLost/m);
  } finally {
    await prometheus.stop();
  }
});

test.run();
