// One web application for each framework, built around the manual's examples. Only what the pages leave to the reader
// is written here. The printed timeouts are raised, because a busy machine may pause for longer.

import { cpSync } from "node:fs";
import { join } from "node:path";
import { installedNext, projectWith } from "../../packages/development.ts";
import { installed, linkedProject } from "../../packages/loaders.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has, Missing } from "../../support/needs.ts";
import { patienceMs } from "../../support/patience.ts";
import { root } from "../../support/run.ts";
import { pythonEnvironment, requirementsIn } from "../../support/toolchains.ts";
import { go } from "../clients/go.ts";
import { adapted, example, outputOf, project } from "../fencing/snippets.ts";

/** Its commands connect to the node at LOCKS. `POST /orders/7` waits for the lock "order/7", and returns status 200. */
export interface Application {
  readonly cwd: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly serve: readonly string[];
  /** Starts, calls and stops the application twice in one process. Absent if the client ends with the process. */
  readonly startTwice?: readonly string[];
  /** What a server prints at SIGTERM if it keeps its port open until it exits. */
  readonly stopping?: RegExp;
  /** The framework has no hook that runs after its last request. */
  readonly leavesClientOpen?: true;
  /** A GET of these paths returns "busy" while the lock "invoices" is held. */
  readonly busyPaths?: readonly string[];
  /** A GET of this path streams an endless response under the lock "export". */
  readonly streamPath?: string;
}

const pythonWeb = "../../examples/python-web/README";
const nodeWeb = "../../examples/node-web/README";

async function nodeHttp(port: number): Promise<Application> {
  const main = `import { createServer } from "node:http";
    import { createClient } from "lockmgr";
    const client = createClient(process.env.LOCKS);
    const pool = { end: async () => {} };
    const server = createServer(async (_, response) => {
      response.writeHead(await client.withLock("order/7", () => 200).catch(() => 500)).end();
    }).listen(${port}, "127.0.0.1");
    ${adapted(example("SDK", "js fragment", "SIGTERM"), { "5_000": `${patienceMs}` })}`;
  return { cwd: project({ "main.mjs": main }, linkedProject()), serve: [process.execPath, "main.mjs"] };
}

async function nest(port: number): Promise<Application> {
  const packages = ["common", "core", "platform-express"].map((name) => `@nestjs/${name}@12.9.0`);
  const cwd = projectWith(await installed("nest", ...packages, "reflect-metadata@0.2.2", "rxjs@7.8.2"));
  const files = {
    "package.json": '{ "type": "module" }',
    "shutdown.ts": example(nodeWeb, "ts", "class Shutdown"),
    "locks.module.ts": example(nodeWeb, "ts fragment", "class LocksModule"),
    "order-lock.ts": adapted(example(nodeWeb, "ts fragment", "class OrderLock"), { "5_000": `${patienceMs}` }),
    "database.module.ts": `import { Module } from "@nestjs/common";
      @Module({ providers: [{ provide: "POOL", useValue: { end: async () => {} } }], exports: ["POOL"] })
      export class DatabaseModule {}`,
    "app.ts": `import assert from "node:assert/strict";
      import { Controller, HttpCode, Inject, Module, Post, UseInterceptors } from "@nestjs/common";
      import { NestFactory } from "@nestjs/core";
      import type { Client } from "lockmgr";
      import { LocksModule } from "./locks.module.js";
      import { OrderLock } from "./order-lock.js";
      @Controller() class Orders {
        constructor(@Inject("LOCKS") private readonly locks: Client) {}
        @Post("orders/:id") @HttpCode(200) @UseInterceptors(OrderLock) async ship() {
          assert.equal((await this.locks.check("order/7")).holders.length, 1, "the handler runs under the lock");
        }
      }
      @Module({ imports: [LocksModule], controllers: [Orders] }) class App {}
      export async function start() {
        const app = await NestFactory.create(App);
        await app.enableShutdownHooks().listen(${port}, "127.0.0.1");
        return app;
      }`,
    "main.js": 'import { start } from "./app.js"; await start();',
    "twice.js": `import { start } from "./app.js";
      for (const run of ["first", "second"]) {
        const app = await start();
        const options = { method: "POST", headers: { connection: "close" } };
        if (!(await fetch("http://127.0.0.1:${port}/orders/7", options)).ok) throw new Error(run + " request failed");
        await app.close();
      }`,
  };
  const options = "--ignoreConfig --target es2022 --module nodenext --strict --skipLibCheck --experimentalDecorators";
  const types = ["--emitDecoratorMetadata", "--types", "node", "--typeRoots", join(root, "node_modules/@types")];
  const tsc = [process.execPath, join(root, "node_modules/typescript/bin/tsc"), ...options.split(" "), ...types];
  await outputOf([...tsc, "app.ts"], { cwd: project(files, cwd) });
  return { cwd, serve: [process.execPath, "main.js"], startTwice: [process.execPath, "twice.js"] };
}

/** The instrumentation creates the client, so the routes of both routers get errors from another copy of the SDK. */
async function next(port: number): Promise<Application> {
  const tools = await installedNext();
  const attempt = adapted(example("SDK", "ts", "instanceof LockError"), {
    'const other = await client.acquire("invoices");': "",
    "await other.release();": "",
    'console.log("busy")': 'return "busy"',
  });
  const files = {
    "package.json": '{ "type": "module" }',
    "locks.js": adapted(example(nodeWeb, "js fragment", "// locks.js"), {
      '"localhost:9090"': "process.env.LOCKS",
    }),
    "instrumentation.js": `export async function register() {
      if (process.env.NEXT_RUNTIME === "nodejs") await import("./locks.js");
    }`,
    "report.js": `import { LockError } from "lockmgr";
      import { locks as client } from "./locks.js";
      export async function report(buildReport = () => {}) { ${attempt} }`,
    "app/orders/7/route.js": `import { locks } from "../../../locks.js";
      import { report } from "../../../report.js";
      export const POST = () => locks.withLock("order/7", () => new Response(""));
      export const GET = async () => new Response(await report());`,
    "pages/api/report.js": `import { report } from "../../report.js";
      export default async (_, response) => void response.send(await report());`,
  };
  const [cwd, env] = [project(files, projectWith(tools)), { NEXT_TELEMETRY_DISABLED: "1" }];
  const command = [process.execPath, join(tools, "next/dist/bin/next")];
  // The build imports the routes, and must not need a node: nothing listens on this port yet.
  await outputOf([...command, "build", "--webpack"], { cwd, env: { ...env, LOCKS: `127.0.0.1:${port}` } });
  const serve = [...command, "start", "--hostname", "127.0.0.1", "--port", `${port}`];
  return { cwd, env, serve, leavesClientOpen: true, busyPaths: ["/orders/7", "/api/report"] };
}

const pythonVariables = { PYTHONPATH: join(root, "clients/python/src"), PYTHONDONTWRITEBYTECODE: "1" };

async function pythonModule(command: string): Promise<string[]> {
  const tools = requirementsIn(join(root, "clients/python/requirements-dev.txt"));
  const { folder, reason } = await pythonEnvironment("frameworks", [
    ...tools.filter((line) => /^(grpcio|protobuf|psutil|pytest)=/.test(line)),
    ...["fastapi==0.172.0", "gunicorn==27.0.1", "httpx==0.29.0", "uvicorn==0.59.1"],
  ]);
  if (folder === null) throw new Missing(reason);
  return [join(folder, "python"), "-m", ...command.split(" ")];
}

async function fastApi(port: number): Promise<Application> {
  const cwd = project({
    "lifecycle.py": example(pythonWeb, "python", "def lifespan"),
    "main.py": adapted(example(pythonWeb, "python fragment", "FastAPI("), {
      "wait=5": `wait=${patienceMs / 1000}`,
    }),
    "export.py": adapted(example(pythonWeb, "python fragment", "# export.py"), {
      "wait=5": `wait=${patienceMs / 1000}`,
    }),
    "orders.py": `import gc, time
gc.disable()  # A garbage collection would hide a lock that an abandoned generator holds.
def read_rows():
    while True:
        yield "row"
        time.sleep(0.01)`,
    "conftest.py": example("../../examples/testing/README", "python fragment", "TestClient"),
    "test_routes.py": ["first", "second"]
      .map((run) => `def test_${run}(http): assert http.post("/orders/7").status_code == 200`)
      .join("\n"),
  });
  return {
    cwd,
    env: { ...pythonVariables, LOCKMGR_SERVER: join(root, "dist/src/cli/main.js"), LOCKMGR_TEST_NODE: "" },
    serve: await pythonModule(`uvicorn --host 127.0.0.1 --port ${port} export:app`),
    startTwice: await pythonModule("pytest -p pytest_lockmgr"),
    streamPath: "/export",
  };
}

/** PYTHON.md says that its workers need no code for the shutdown. */
async function gunicorn(port: number): Promise<Application> {
  const main = `import os, lockmgr
client = lockmgr.create_client(os.environ["LOCKS"])
def app(environ, respond):
    with client.lock("order/7"):
        respond("200 OK", [])
    return []`;
  const options = `--bind 127.0.0.1:${port} --threads 10 --graceful-timeout ${patienceMs / 1000} --no-control-socket`;
  const serve = await pythonModule(`gunicorn ${options} main:app`);
  return { cwd: project({ "main.py": main }), env: pythonVariables, serve, stopping: /Handling signal: term/ };
}

async function goHttp(port: number): Promise<Application> {
  if (!has("Go")) throw new Missing("go");
  const main = `package main
    import ("context"; "net"; "net/http"; "os"; "os/signal"; "syscall"; "time"; "lockmgr")
    ${adapted(example("GO", "go fragment", "func serve"), { "15*time.Second": `${patienceMs}*time.Millisecond` })}
    func must(err error) { if err != nil { panic(err) } }
    func start(onListen func()) {
      client, err := lockmgr.Connect(context.Background(), os.Getenv("LOCKS"), lockmgr.Config{})
      must(err)
      must(serve(client, &http.Server{
        Addr: "127.0.0.1:${port}",
        BaseContext: func(net.Listener) context.Context { go onListen(); return context.Background() },
        Handler: http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
          must(client.WithLock(request.Context(), "order/7", func(context.Context) error { return nil }))
        }),
      }))
    }
    func callAndStop() {
      _, err := http.Post("http://127.0.0.1:${port}/orders/7", "", nil)
      must(err)
      http.DefaultClient.CloseIdleConnections()
      must(syscall.Kill(os.Getpid(), syscall.SIGTERM))
    }
    func main() {
      if len(os.Args) == 1 { start(func() {}) } else { start(callAndStop); start(callAndStop) }
    }`;
  const client = join(root, "clients/go");
  const cwd = project({ "main.go": main });
  for (const file of ["go.mod", "go.sum"]) cpSync(join(client, file), join(cwd, file));
  await outputOf(["go", "mod", "edit", "-module=shop", "-require=lockmgr@v0.0.0", `-replace=lockmgr=${client}`], {
    cwd,
  });
  throwIfFailed(await fetchStep("go", ["mod", "download"], { cwd }));
  const program = join(cwd, "shop");
  await go("build", ["-o", program], { cwd });
  return { cwd, serve: [program], startTwice: [program, "twice"] };
}

export const applications: Readonly<Record<string, (port: number) => Promise<Application>>> = {
  "node:http": nodeHttp,
  NestJS: nest,
  "Next.js": next,
  FastAPI: fastApi,
  gunicorn,
  "net/http": goHttp,
};
