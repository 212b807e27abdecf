// Plays the pipelines of docs/use/PIPELINES.md as printed: with sh, with act for GitHub, and with gitlab-ci-local. Each
// scene has its own node and git repository. Every call of `lockmgr` and every script of a deployment first reports to
// the scene and waits, so that a test can cause a fault at exactly that point.

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { dirname, join } from "node:path";
import { type Client, connect } from "../../src/client/index.ts";
import { command, lockmgr } from "../cli/commands.ts";
import { installedRuntime } from "../interop/node/runtimes.ts";
import { cachedFolder, installOnce } from "../support/cache.ts";
import { fetchStep, throwIfFailed } from "../support/fetching.ts";
import { lacking } from "../support/needs.ts";
import { at, type Cluster, withCluster } from "../support/nodes/cluster.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { patienceMs, slowly, until } from "../support/patience.ts";
import { type RunResult, root, run } from "../support/run.ts";
import { blocksOf } from "./page.ts";

const pages = ["docs/use/PIPELINES.md", "examples/pipelines/README.md"];
const blocks = pages.flatMap((page) => blocksOf(readFileSync(join(root, page), "utf8")));
const blockWith = (start: string): string =>
  blocks.find(({ text }) => text.startsWith(start))?.text ?? assert.fail(`no block begins with ${start}`);
export const workflow = blockWith("name: Deploy");

export const recipes = ["shell", "GitHub", "GitLab"] as const;
export type Recipe = (typeof recipes)[number];
export const lackOf = (recipe: Recipe) =>
  lacking("a git checkout", "/proc", ...(recipe === "shell" ? [] : ["micromamba" as const]));

/** Each names one pipeline, and none is the default owner. */
const owners: Readonly<Record<Recipe, RegExp>> = {
  shell: /^deploy\.sh@.+\/\d+$/,
  GitHub: /^\S+#\d+$/,
  GitLab: /^\S+#\d+$/,
};

const runtime = async (spec: string): Promise<string> => (await installedRuntime(spec)) ?? assert.fail(spec);

/** The command line that runs the recipe in a checkout. Neither tool uses a container or the network. */
async function runnerOf(recipe: Recipe): Promise<string> {
  if (recipe === "shell") return "exec sh deploy.sh";
  if (recipe === "GitHub") {
    const options = "-P self-hosted=-self-hosted --no-cache-server --action-offline-mode --container-daemon-socket -";
    const env = 'ACT_DISABLE_VERSION_CHECK=1 DOCKER_HOST="unix://$HOME/no-docker"';
    return `${env} exec '${await runtime("act=0.2.87")}' push ${options}`;
  }
  const spec = "gitlab-ci-local@4.75.1";
  const folder = cachedFolder("gitlab-ci-local", spec);
  const install = (target: string) => fetchStep("npm", ["install", "--ignore-scripts", "--prefix", target, spec]);
  throwIfFailed(await installOnce(folder, install));
  const program = join(folder, "node_modules/.bin/gitlab-ci-local");
  const options = "--shell-isolation --no-artifacts-to-source --variable CI_COMMIT_BRANCH=main";
  return `PATH='${dirname(await runtime("rsync=3.4.4"))}':$PATH exec '${program}' ${options}`;
}
const runners = new Map<Recipe, Promise<string>>();

export type Stage = "is-head" | "migrate" | "roll-back" | "roll-out" | "success" | "clean-up";

export interface Point {
  /** `call`: `lockmgr` is about to start. `command`: the script of the stage runs, and is about to end. */
  readonly kind: "call" | "command";
  readonly stage: Stage;
  readonly pid: number;
}

/** The process continues when this has ended. A string is an additional option for a call. */
export type OnPoint = (point: Point) => unknown;

export interface Scene {
  readonly cluster: Cluster;
  /** Commits to main, and returns a checkout. The migration of the version `broken` exits with 5. */
  readonly push: (version: string, change?: string) => Promise<string>;
  readonly deploy: (checkout: string, onPoint?: OnPoint) => Promise<RunResult>;
  /** The scripts that have begun, without `is-head`. */
  readonly ran: readonly string[];
  readonly inspect: <Result>(use: (client: Client) => Promise<Result>) => Promise<Result>;
  /** The exit code or signal of each run that has one, the oldest first. Fails if the lock is held. */
  readonly results: () => Promise<(number | string)[]>;
}

function stageOfCall(words: string): Stage {
  if (/(^| )release /.test(words)) return "clean-up";
  return (/is-head|migrate(?=\.sh)|roll-back|roll-out/.exec(words)?.[0] ?? "success") as Stage;
}

interface HistoryRecord {
  readonly owner: string;
  readonly ended_at: string | null;
  readonly hold?: { readonly exit_code?: number; readonly signal?: string };
}

export const withScene = (recipe: Recipe, play: (scene: Scene) => Promise<void>): Promise<void> =>
  withCluster({ size: 1, env: { THREADS: "shared" } }, async (cluster) => {
    const runner = await runners.getOrInsertComputed(recipe, runnerOf);
    const endpoint = at(cluster.sites, 0).grpc;
    const [origin, home] = [temporaryDirectory(), temporaryDirectory()];
    const env = { PATH: `${home}:${process.env.PATH}`, HOME: home, LOCKMGR_ENDPOINTS: endpoint };
    const shell = async (script: string, cwd: string) => {
      const { code, output } = await run("sh", ["-ec", script], { cwd, env });
      assert.equal(code, 0, output);
    };
    const program = (path: string, point: string, rest: string) => {
      const report = `exec 9<>"/dev/tcp/127.0.0.1/$SCENE_PORT"; echo $$ ${point} >&9; read -r more <&9; exec 9>&-`;
      writeFileSync(path, `#!/bin/bash -f\n${report}\n${rest}\n`, { mode: 0o755 });
    };
    program(join(home, "lockmgr"), "call $*", `LOCKMGR_PROFILE= exec '${lockmgr.join("' '")}' $more "$@"`);
    program(join(origin, "checked.sh"), "command is-head", "");
    program(join(origin, "migrate.sh"), "command migrate", '[ "$(cat version)" != broken ] || exit 5');
    for (const stage of ["roll-back", "roll-out"]) program(join(origin, `${stage}.sh`), `command ${stage}`, "");
    mkdirSync(join(origin, ".github/workflows"), { recursive: true });
    writeFileSync(join(origin, ".github/workflows/deploy.yml"), workflow);
    writeFileSync(join(origin, ".gitlab-ci.yml"), blockWith("workflow:"));
    const scripts = `${blockWith("cat > is-head.sh")}\n${blockWith("cat > deploy.sh")}`;
    await shell(`${scripts}\nsed -i '1i ./checked.sh || exit' is-head.sh; git init -qb main`, origin);

    const ran: string[] = [];
    const inspect: Scene["inspect"] = async (use) => {
      await using client = await connect(endpoint, { ttlMs: 300_000, connectTimeoutMs: patienceMs });
      return await use(client);
    };
    await play({
      cluster,
      ran,
      inspect,
      push: async (version, change = "") => {
        const identity = "-c user.name=test -c user.email=test@example.com";
        await shell(`echo ${version} > version\n${change}\ngit add .; git ${identity} commit -qm ${version}`, origin);
        const checkout = temporaryDirectory();
        await shell(`git clone -q 'file://${origin}' .`, checkout);
        return checkout;
      },
      deploy: async (cwd, onPoint) => {
        const handled: Promise<unknown>[] = [];
        const server = createServer((socket) => {
          const handle = async (line: string) => {
            const [, pid, kind, words = ""] = /^(\d+) (call|command) (.*)/.exec(line) ?? assert.fail(line);
            const stage = kind === "call" ? stageOfCall(words) : (words as Stage);
            if (kind === "command" && stage !== "is-head") ran.push(stage);
            const more = await onPoint?.({ kind: kind as Point["kind"], stage, pid: Number(pid) });
            socket.write(`${typeof more === "string" ? more : ""}\n`);
          };
          // A test may have killed the process.
          socket.on("error", () => undefined);
          socket.setEncoding("utf8").once("data", (line: string) => {
            handled.push(handle(line).finally(() => socket.end()));
            handled.at(-1)?.catch(() => undefined);
          });
        });
        await once(server.listen(0, "127.0.0.1"), "listening");
        const SCENE_PORT = String((server.address() as AddressInfo).port);
        const result = await run("sh", ["-c", runner], { cwd, env: { ...env, SCENE_PORT }, withinMs: 4 * patienceMs });
        server.close();
        await Promise.all(handled);
        return result;
      },
      results: async () => {
        assert.deepEqual((await inspect((client) => client.check("deploy"))).holders, []);
        let records: readonly HistoryRecord[] = [];
        const isComplete = async () => {
          const { stdout } = await command(["history", "deploy", "--json"], { LOCKMGR_ENDPOINTS: endpoint });
          ({ records } = JSON.parse(stdout));
          return records.every(({ ended_at }) => ended_at !== null);
        };
        await until("the history has the end of every hold", isComplete, slowly);
        return records.toReversed().flatMap(({ owner, hold }) => {
          const result = hold?.exit_code ?? hold?.signal;
          if (result !== undefined) assert.match(owner, owners[recipe]);
          return result ?? [];
        });
      },
    });
  });
