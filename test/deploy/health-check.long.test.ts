// The health check of the image, beside a node that is process 1 of its own namespace.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { at } from "../support/nodes/cluster.ts";
import { isReady, kill, launch, planSites, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { protect } from "../support/protection.ts";
import { root, run } from "../support/run.ts";
import { suite } from "../support/suite.ts";

const test = suite("deploy/health-check");
const { TLS_CERT, TLS_KEY } = protect(temporaryDirectory()).node;
const nodeArgs = ["--map-root-user", "--pid", "--kill-child", "--mount-proc", process.execPath];

function directoryWith(port: number) {
  const directory = temporaryDirectory();
  writeFileSync(join(directory, "lockmgr.env"), `HTTP_PORT="${port}"\nTLS_CERT=${TLS_CERT}\nTLS_KEY=${TLS_KEY}\n`);
  return directory;
}

for (const [source, argsFor] of Object.entries({
  "--dir": (port: number) => ["--dir", directoryWith(port)],
  flags: (port: number) => [`--http-port=${port}`, `--tls-cert=${TLS_CERT}`, `--tls-key=${TLS_KEY}`],
  "--http-addr beside --dir": (port: number) => ["--dir", directoryWith(1), "--http-addr", `127.0.0.1:${port}`],
})) {
  test(`it finds the port and TLS in ${source}`, async () => {
    const site = at(await planSites(1, temporaryDirectory()), 0);
    const node = launch(site, {
      executable: "unshare",
      nodeArgs,
      args: argsFor(site.httpPort),
      env: { HTTP_PORT: "" },
    });
    try {
      await until("the node is ready", () => isReady(site.httpPort, true));
      const pid = (await run("pgrep", ["-P", `${node.pid}`])).stdout.trim();
      const inside = ["--target", pid, "--user", "--preserve-credentials", "--pid", "--mount", process.execPath];
      const check = (path: string) => run("nsenter", [...inside, join(root, "deploy/docker/health-check.mjs"), path]);
      assert.deepEqual(await check("/readyz"), { code: 0, output: "", stdout: "" });
      assert.equal((await check("/missing")).code, 1);
    } finally {
      await kill(node);
    }
  });
}

test.run();
