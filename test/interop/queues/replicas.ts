// The recipe "One worker among replicas" with a real Celery worker, and the command that the page gives a container.

import { deepEqual, equal } from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect } from "../../../src/client/index.ts";
import { startCommand } from "../../cli/commands.ts";
import { blocksOf } from "../../docs/page.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { until } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import { startRedis } from "../../support/servers.ts";
import { patient } from "../clients/scenario.ts";

const shop = `
import os, pathlib, time
from celery import Celery, signals

app = Celery(broker=os.environ["REDIS_URL"])
app.conf.worker_concurrency = 1
folder = pathlib.Path(__file__).parent

def log(text):
    with open(folder / "log", "a") as file:
        print(text, file=file)

signals.worker_shutting_down.connect(lambda **_: log("stopping"), weak=False)

@app.task
def step():
    log("working")
    while not (folder / "go").exists():
        time.sleep(0.02)
    log("finished")
`;

/** `programs` is the folder of `celery`, and `redis` that of `redis-server`. */
export async function checkGracefulStop(programs: string, redis: string): Promise<void> {
  // Docker and systemd both continue a line after a backslash.
  const blocks = blocksOf(readFileSync(join(root, "docs/use/RECIPES.md"), "utf8").replace(/ \\\n */g, " "));
  const [, ...args]: string[] = JSON.parse(blocks.find(({ text }) => text.startsWith("CMD "))?.text.slice(4) ?? "");
  const unit = blocks.find(({ text }) => text.includes("KillMode=mixed"))?.text ?? "";
  equal(/^ExecStart=\S+ (.*)$/m.exec(unit)?.[1], args.join(" "));
  const folder = temporaryDirectory();
  writeFileSync(join(folder, "shop.py"), shop);
  const file = join(folder, "log");
  const lines = () => (existsSync(file) ? readFileSync(file, "utf8").trimEnd().split("\n") : []);
  const broker = await startRedis(redis);
  await withCluster({ size: 1 }, async ({ sites }) => {
    const endpoint = at(sites, 0).grpc;
    const PATH = `${programs}:${process.env.PATH}`;
    const env = { ...broker.env, PATH, PYTHONPATH: folder, LOCKMGR_ENDPOINTS: endpoint };
    await using client = await connect(endpoint, patient);
    const worker = startCommand(args, env);
    equal((await run(join(programs, "celery"), ["-A", "shop", "call", "shop.step"], { env })).code, 0);
    await until("the task runs", () => lines().includes("working"));
    const next = startCommand(["run", "worker", "--ttl", "5m", "--", "sh", "-c", `echo next >> ${file}`], env);
    await until("the next replica waits", async () => (await client.check("worker")).queueLength === 1);
    worker.signal("SIGTERM");
    await until("the worker stops", () => lines().includes("stopping"));
    writeFileSync(join(folder, "go"), "");
    const [{ code, stderr }] = await Promise.all([worker.ended, next.ended]);
    deepEqual([code, lines()], [0, ["working", "stopping", "finished", "next"]], stderr);
  }).finally(broker.stop);
}
