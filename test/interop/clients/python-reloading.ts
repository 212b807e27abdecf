// The examples of examples/python-web for development servers, under those of Flask and Django.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { exampleOf, leasesAfterReloads } from "../../support/reloading.ts";
import { root } from "../../support/run.ts";
import { pythonEnvironment } from "../../support/toolchains.ts";

const jobs = (version: string) => `import lockmgr
client = lockmgr.create_client("localhost:9090", ttl=300)
def lead():
    client.run_as_leader("scheduler", lambda leadership, stop: stop.wait(), value="${version}")
`;

const django = {
  "settings.py": 'DEBUG, SECRET_KEY, ROOT_URLCONF, WSGI_APPLICATION = True, "test", "urls", "wsgi.application"',
  "urls.py": "urlpatterns = []",
};

/** An interpreter that has Flask, Django and these packages. */
export async function webPython(dependencies: readonly string[]): Promise<string> {
  const { folder, reason } = await pythonEnvironment("python-web", ["flask==3.1.3", "django==6.1.4", ...dependencies]);
  assert.ok(folder !== null, reason);
  return join(folder, "python");
}

/** `dependencies` are those of the client, which is in the folder `client`. */
export async function checkReloading(client: string, dependencies: readonly string[]): Promise<void> {
  const python = await webPython(dependencies);
  const page = readFileSync(join(root, "examples/python-web/README.md"), "utf8");
  const files = { ...django, "app.py": exampleOf(page, "app.py"), "wsgi.py": exampleOf(page, "wsgi.py") };
  const env = { PYTHONPATH: client, DJANGO_SETTINGS_MODULE: "settings" };
  const servers = [
    (port: number) => `-m flask --app app run --debug --port ${port}`,
    (port: number) => `-m django runserver 127.0.0.1:${port}`,
  ].map(async (argsFor) => {
    const command = (port: number) => [python, ...argsFor(port).split(" ")];
    return leasesAfterReloads({ cwd: temporaryDirectory(), files, command, env, saved: ["jobs.py", jobs] });
  });
  assert.deepEqual(await Promise.all(servers), [1, 1]);
}
