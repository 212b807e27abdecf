// Runs the documented installation commands with helm against the API server, and checks the installed objects,
// the printed notes and the rejected upgrades.

import { equal, match, ok } from "node:assert/strict";
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import type { Bench } from "./chart-rules.ts";
import { type Kubernetes, unvalidated } from "./kubernetes.ts";

const regionCommand = (region: string): string =>
  `helm upgrade --install lockmgr-${region} helm/lockmgr -f helm/lockmgr/values-${region}.yaml -n lockmgr-${region} --create-namespace`;

const meshCommand = `helm upgrade --install lockmgr-istio helm/lockmgr-istio -n istio-system --set gateway.tls.enabled=false \\
     --set 'regions[0].serviceName=lockmgr-us-east' --set 'regions[1].serviceName=lockmgr-us-west'`;

/** Forwards reads to the API server, but reports version 1.26. With a server, helm ignores `--kube-version`. */
async function oldApiServer({ call }: Kubernetes): Promise<Server> {
  const version = { status: 200, body: JSON.stringify({ major: "1", minor: "26", gitVersion: "v1.26.0" }) };
  const server = createServer(async ({ url = "" }, response) => {
    const { status, body } = url.startsWith("/version") ? version : await call("GET", url);
    response.writeHead(status, { "content-type": "application/json" }).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server;
}

export async function checkInstallation({ report, kubernetes }: Bench): Promise<void> {
  const { shell, must, call } = kubernetes;
  const has = async (path: string): Promise<boolean> => (await call("GET", path)).status === 200;
  await report.rule(
    "the documented commands install two regions and the mesh configuration, and print the next steps",
    async () => {
      for (const region of ["us-east", "us-west"]) {
        const notes = await must(regionCommand(region));
        match(notes, new RegExp(`gRPC {2}lockmgr-${region}\\.lockmgr-${region}\\.svc`));
        match(notes, new RegExp(`every pod:\\n {2}lockmgr-${region}-headless\\.lockmgr-${region}\\.svc\\S+:9090`));
        ok(await has(`/apis/apps/v1/namespaces/lockmgr-${region}/statefulsets/lockmgr-${region}`));
      }
      match(
        await must(meshCommand),
        /locks\.example\.com routes to the regions us-east, us-west; without the header x-region, to the region us-east/,
      );
      ok(await has("/apis/networking.istio.io/v1/namespaces/istio-system/virtualservices/lockmgr-istio"));
      ok(await has("/apis/security.istio.io/v1/namespaces/lockmgr-us-west/peerauthentications/lockmgr-us-west"));
    },
  );
  await report.rule("the same command upgrades an existing release", async () => {
    match(await must(regionCommand("us-east")), /has been upgraded/);
    match(await must(`${regionCommand("us-east")} ${unvalidated} --set config.LOG_LEVEL=debug`), /REVISION: 3/);
  });
  await report.rule("an upgrade that changes a fixed setting is rejected with the reason", async () => {
    for (const [set, why] of [
      ["regionId=mars", /lockmgr\/region of lockmgr-us-east cannot be changed from us-east to mars/],
      ["clusterId=other", /lockmgr\/cluster of lockmgr-us-east cannot be changed from lockmgr to other/],
    ] as const) {
      const { code, output } = await shell(`${regionCommand("us-east")} --set ${set}`);
      equal(code, 1, output);
      match(output, why);
    }
  });
  await report.rule("a warning is printed as long as anybody else could act as a client or as a node", async () => {
    const [certificates, access] = ["--set tls.existingSecret=a", "--set access.existingSecret=b"];
    const danger = async (...sets: readonly string[]) =>
      /WARNING: with openAccess=true, everyone who can reach the pods may (.*)\./.exec(
        await must(["helm upgrade --install open helm/lockmgr --set openAccess=true", unvalidated, ...sets].join(" ")),
      )?.[1];
    equal(await danger(), "take, release and manage all locks, and act as a node of the cluster");
    equal(await danger(certificates), "take, release and manage all locks");
    equal(await danger(access, "--set access.tokenSecret=c"), "act as a node of the cluster");
    equal(await danger(certificates, access), undefined);
  });
  await report.rule("a Kubernetes before 1.27 is refused, unless helm only assumes that version", async () => {
    const line = "helm template old helm/lockmgr --set openAccess=true";
    await must(`${line} --kube-version 1.26.0`);
    await using server = await oldApiServer(kubernetes);
    const address = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { output } = await shell(`${line} --dry-run=server --kube-apiserver ${address} ${unvalidated}`);
    match(output, /needs Kubernetes 1\.27 or later, but .* v?1\.26\.0/);
  });
  await report.rule("a warning is printed if the network policy blocks a configured region", async () => {
    const region = "regions[0].name=mars,regions[0].hosts={10.1.0.1:9191}";
    const line = `helm upgrade --install far helm/lockmgr ${unvalidated} --set 'openAccess=true,${region}'`;
    match(
      await must(line),
      /this Kubernetes cluster: 10\.1\.0\.1\.\nAdd the addresses of other regions to networkPolicy\.regionCidrs/,
    );
    const output = await must(`${line} --set 'networkPolicy.regionCidrs={10.1.0.0/16}'`);
    ok(!output.includes("WARNING: the network policy"), output);
  });
}
