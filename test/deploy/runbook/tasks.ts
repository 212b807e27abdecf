// Follows DEPLOYMENT.md and RUNBOOK.md with the commands of those pages, while a client of each language holds a lock.
// Its argument has the commands of their drivers.

import { deepEqual, equal, fail, match, ok } from "node:assert/strict";
import { type Driver, startDriver } from "../../interop/clients/driver.ts";
import { expect, patient, type Request, startRequest } from "../../interop/clients/scenario.ts";
import { launchBrowser, untilShown, withTab } from "../../interop/console/browser.ts";
import { until } from "../../support/patience.ts";
import { commandsOf } from "../secure-cluster.ts";
import { attempt, createHosts, on, pathOn, reinstall, shell } from "./hosts.ts";

const founders = ["n1", "n2", "n3"];
const [definitions = [], backUp = []] = commandsOf("RUNBOOK", "Before you begin");
const asOperator = (command: string): string => [...definitions, command].join("\n");
const drivers = new Map<string, Driver>();
const held: Request[] = [];
let lastToken = 0;

/** Repeats a command that only reads, as an operator does who waits for a result. */
async function untilCommand(command: string, exitCode = 0, shown = /^/): Promise<void> {
  let last = "";
  const succeeds = async () => {
    const { code, output } = await attempt(asOperator(command));
    last = output;
    return code === exitCode && shown.test(output);
  };
  await until(command, succeeds, { pauseMs: 1_000 }).catch((error: Error) => fail(`${error.message}\n${last}`));
}

async function type(commands: readonly string[]): Promise<void> {
  for (const command of commands) {
    console.log(`$ ${command}`);
    await (/ (health --strict|ls)$/.test(command) ? untilCommand(command) : shell(asOperator(command)));
  }
}

const follow = (heading: string): Promise<void> => type(commandsOf("RUNBOOK", heading).flat());

/** For a task whose node is started between its first and last block. `page.test.ts` checks a block between them. */
async function followWithStart(heading: string, name: string): Promise<void> {
  const blocks = commandsOf("RUNBOOK", heading);
  await type(blocks[0] ?? fail());
  await install(name).then(() => start(name));
  await type(blocks.at(-1) ?? fail());
}

const untilVoters = (count: number): Promise<void> =>
  untilCommand(`test "$(lockmgr member list | grep -v critical | grep -cE ' (leader|follower) ')" = ${count}`);

const untilServing = (name: string): Promise<void> =>
  untilCommand(`curl -sSf --cacert cluster/operator/ca.pem https://${name}.example:8080/readyz`);

const install = (name: string) => on(name, commandsOf("DEPLOYMENT", "Install the archive")[1] ?? fail());

async function start(name: string, before: readonly string[] = []): Promise<void> {
  await shell(`mv cluster/${name} "${pathOn(name, "home/cluster")}"`);
  const commands = [...before, ...commandsOf("DEPLOYMENT", "systemd").flat()];
  await on(
    name,
    commands.filter((line) => !line.startsWith("useradd")).map((line) => line.replace("n1", name)),
  );
}

/** Each client still has its lock, and gets another one with a higher token. */
async function checkClients(): Promise<void> {
  for (const driver of drivers.values()) {
    const turn = startRequest(driver, { names: ["billing/turns"] });
    const token = await turn.token();
    ok(token > lastToken);
    lastToken = token;
    await expect(turn.unlock());
  }
  for (const lock of held) await expect(lock.state(), { held: true });
}

async function checkAll(): Promise<void> {
  await untilCommand("lockmgr health --strict");
  await checkClients();
}

async function checkConsole(name: string, view: string, text: string): Promise<void> {
  const browser = await launchBrowser();
  if (typeof browser === "string") fail(browser);
  await withTab(
    { browser, http: `https://${name}.example:8080` },
    async ({ page, visit }) => {
      await visit(view);
      await page.getByLabel("Token").fill((await shell("cat cluster/operator/token")).trim());
      await page.keyboard.press("Enter");
      await untilShown(page, text);
    },
    { ignoreHTTPSErrors: true },
  );
  await browser.close();
}

/** The HTTP status that each founder gives to these credentials. */
const statuses = (credentials: string): Promise<string[]> =>
  Promise.all(
    founders.map((name) =>
      shell(
        `curl -so /dev/null -w '%{http_code}' --cacert cluster/operator/ca.pem ${credentials} https://${name}.example:8080/v1/locks`,
      ),
    ),
  );
const assertRejected = async (credentials: string): Promise<void> =>
  deepEqual(await statuses(credentials), ["401", "401", "401"]);
const bearer = (file: string): string => `-H "authorization: Bearer $(cat ${file})"`;

async function setUp(): Promise<void> {
  await createHosts();
  await shell(commandsOf("DEPLOYMENT", "A secure cluster")[0]?.[0] ?? fail());
  for (const name of founders) await install(name).then(() => start(name));
  await untilVoters(3);
  await type(backUp);
  await follow("Add a principal");
  await untilCommand("lockmgr usage", 0, /^billing .* 0\/10000 /m);
  await shell(`sed -i 's/"locks": 10000/"locks": 20000/' cluster/ca/access.json`);
  await follow("Change permissions or quotas");
  await untilCommand("lockmgr usage", 0, /^billing .* 0\/20000 /m);
  await checkAll();
  for (const [owner, command] of Object.entries<string[]>(JSON.parse(process.argv[2] ?? ""))) {
    const driver = startDriver(["nsenter", "--net=hosts/app.example.net", ...command], fail);
    drivers.set(owner, driver);
    await expect(driver.send({ op: "connect", profile: pathOn("app", "home/billing"), owner, ...patient }).response);
    held.push(startRequest(driver, { names: [`billing/${owner}`] }));
    await held.at(-1)?.token();
  }
  await checkConsole("n1", "locks", "billing/java");
}

async function revokeTokens(): Promise<void> {
  await type(["lockmgr add-principal cluster ci --hold ci/"]);
  for (const heading of ["Replace a token", "Revoke a leaked token"]) {
    await shell("cp cluster/billing/token old.token");
    await follow(heading);
    await assertRejected(bearer("old.token"));
    await checkAll();
  }

  const [remove = "", ...rest] = commandsOf("RUNBOOK", "Remove a principal")
    .flat()
    .map((line) => line.replace("billing", "ci"));
  await type([remove, 'nodes="n1 n2" send access.json']);
  await untilCommand("lockmgr health --strict", 70, /n3: the access file differs/);
  deepEqual(await statuses(bearer("cluster/ci/token")), ["401", "401", "200"]);
  await untilCommand(`${rest.at(-1)} --timeout 5s`, 70, /n3: its access.json differs/);
  await checkConsole("n2", "overview", "the access file differs");
  await type(rest);
  await assertRejected(bearer("cluster/ci/token"));
}

async function changeNodes(): Promise<void> {
  await on("n2", ["systemctl stop lockmgr"]);
  await reinstall("n2");
  await followWithStart("Replace a node", "n2");
  await untilServing("n2");
  await untilVoters(3);
  await checkAll();

  await followWithStart("Add a node", "n4");
  await untilVoters(4);
  await checkAll();

  const key = `--cert "${pathOn("n4", "etc/lockmgr/node.pem")}" --key "${pathOn("n4", "etc/lockmgr/node.key")}"`;
  deepEqual(await statuses(key), ["200", "200", "200"]);
  await follow("Remove a node");
  await assertRejected(key);
  await untilVoters(3);
}

async function replaceKeys(): Promise<void> {
  await shell(`for f in pem key; do cp "${pathOn("n1", "etc/lockmgr")}/node.$f" former.$f; done`);
  const former = "--cert former.pem --key former.key";
  await follow("Renew the certificates");
  for (const step of commandsOf("RUNBOOK", "Replace the CA")) {
    deepEqual(await statuses(former), ["200", "200", "200"]);
    await checkAll();
    await type(step);
  }
  await assertRejected(former);
}

/** Each client loses its connection here, so it needs the new token and the new CA. */
async function upgrade(): Promise<void> {
  for (const name of founders) {
    await on(name, commandsOf("RUNBOOK", "Upgrade the archive").flat());
    await untilServing(name);
    await checkAll();
  }
}

async function drill(): Promise<void> {
  await type(["rm last.backup", ...backUp]);
  await follow("Try a backup");
  match(await shell("lockmgr --profile drill/operator ls"), /billing\/go/);
}

async function restore(): Promise<void> {
  const [stop = [], write = [], moveData = [], check = []] = commandsOf("RUNBOOK", "Restore the cluster");
  for (const name of founders) await on(name, stop);
  await type(write);
  for (const name of ["n5", "n6"]) await install(name);
  for (const name of ["n1", "n5", "n6"]) await start(name, moveData);
  await untilVoters(3);
  await type(check);
  for (const lock of held.splice(0)) await expect(lock.lost());
  await shell(
    `lockmgr --profile "${pathOn("app", "home/billing")}" --endpoints n6.example:9090 acquire billing/new --ttl 5m`,
  );
  await checkConsole("n5", "locks", "billing/new");
}

try {
  for (const task of [setUp, revokeTokens, changeNodes, replaceKeys, upgrade, drill, restore]) {
    console.log(task.name);
    await task();
    await checkAll();
  }
  equal(drivers.size, 4);
  process.exit(0);
} catch (error) {
  const { output } = await attempt("tail -n 15 hosts/*/*/log");
  console.error(output, ...[...drivers.values()].map((driver) => driver.stderr()), error);
  process.exit(1);
}
