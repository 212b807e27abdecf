// The key sets that the chart gives to its nodes: a node must accept the tokens of a real API server with them.

import { deepEqual, equal, match } from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { slowly, until } from "../support/patience.ts";
import type { Bench } from "./chart-rules.ts";
import { objectsIn } from "./objects.ts";
import { runAsPod } from "./pods.ts";
import { accessFile } from "./security.ts";

export async function checkKeySets({ report, kubernetes, texts }: Bench): Promise<void> {
  const text = (name: string): string => texts.get(`lockmgr ${name}`) ?? "";
  for (const [name, mount] of [
    ["keys of Kubernetes", /^ {6}automountServiceAccountToken: true$/m],
    ["keys in a config map", /name: keys, mountPath: \/etc\/lockmgr-keys,/],
  ] as const)
    await report.rule(`a node accepts the token of a service account: ${name}`, async () => {
      match(text(name), mount);
      const folder = mkdtempSync(join(tmpdir(), "lockmgr-keys-"));
      const server = `https://127.0.0.1:${kubernetes.server.port}`;
      const access = accessFile(text(name))
        .replaceAll("https://kubernetes.default.svc", server)
        .replaceAll(/\/var\/run\/secrets\/kubernetes\.io\/serviceaccount|\/etc\/lockmgr-keys/g, folder);
      try {
        const files = {
          "access.json": access,
          "ca.crt": kubernetes.server.ca,
          token: await kubernetes.must("kubectl create token default"),
          "jwks.json": await kubernetes.must("kubectl get --raw /openid/v1/jwks"),
        };
        for (const [file, content] of Object.entries(files)) writeFileSync(join(folder, file), content);
        const token = (await kubernetes.must("kubectl create token default --audience lockmgr")).trim();
        const check = async (http: string): Promise<void> => {
          const statusWith = async (bearer: string) =>
            (await fetch(`${http}/v1/locks`, { headers: { authorization: `Bearer ${bearer}` } })).status;
          await until("the token is accepted", async () => (await statusWith(token)) === 200, slowly);
          equal(await statusWith(files.token.trim()), 401, "it has another audience");
        };
        const env = { ACCESS_FILE: join(folder, "access.json"), JOIN_TOKEN_FILE: "" };
        await runAsPod(text(name), "locks-lockmgr-0", check, env);
      } finally {
        rmSync(folder, { recursive: true, force: true });
      }
    });
  await report.rule("the network policy lets nodes reach an issuer only if they fetch its keys", () => {
    const egressOf = (name: string) =>
      objectsIn(text(name)).find(({ kind, metadata }) => kind === "NetworkPolicy" && metadata.name === "locks-lockmgr")
        ?.spec.egress as readonly unknown[];
    const tcp = (...ports: readonly number[]) => ports.map((port) => ({ protocol: "TCP", port }));
    deepEqual(egressOf("keys of Kubernetes")[1], { ports: tcp(443, 6443, 8443) });
    deepEqual(egressOf("keys at an address")[1], { ports: tcp(9443), to: [{ ipBlock: { cidr: "192.0.2.0/24" } }] });
    deepEqual(egressOf("keys in a config map"), egressOf("one node"));
  });
}
