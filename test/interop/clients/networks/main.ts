// The program that `namespace.ts` starts. It runs every rule for every language, and prints one line for each.

import { randomUUID } from "node:crypto";
import { patienceMs } from "../../../support/patience.ts";
import { despiteStalls } from "../../../support/stalls.ts";
import { type Driver, startDriver } from "../driver.ts";
import { nameRules } from "./names.ts";
import type { Plan } from "./namespace.ts";
import { proxyRules } from "./proxies.ts";
import { newUser, type Rule } from "./rule.ts";
import { startWorld } from "./world.ts";

const plan: Plan = JSON.parse(process.argv[2] ?? "");
/** Rules mostly wait, but each starts new clients, which load their code while their timeouts run. */
const concurrency = 2;
const world = await startWorld(plan);
const queue = Object.entries({ ...nameRules, ...proxyRules })
  .flatMap(([name, rule]) =>
    Object.entries(plan.drivers).map(([language, command]) => ({ title: `${language}: ${name}`, rule, command })),
  )
  .filter(({ title }) => title.includes(plan.word))
  .values();
await Promise.all(Array.from({ length: concurrency }, runQueue));
process.stdout.write("", () => process.exit(0));

async function runQueue(): Promise<void> {
  for (const { title, rule, command } of queue) {
    const drivers: Driver[] = [];
    const pids = () => drivers.map(({ pid }) => pid);
    const line = await despiteStalls(title, () => runRule(rule, command, drivers), { pids }).then(
      () => `ok ${title}`,
      (error: Error) => `FAIL ${title}: ${error.message.replace(/\s+/g, " ")}`,
    );
    console.log(line);
  }
}

async function runRule(rule: Rule, command: readonly string[], drivers: Driver[]): Promise<void> {
  let fail: (error: Error) => void;
  const failure = new Promise<never>((_, reject) => {
    fail = reject;
  });
  const start = (env: Readonly<Record<string, string>> = {}) => {
    const variables = Object.entries(env).map(([name, value]) => `${name}=${value}`);
    const driver = startDriver(["env", ...variables, ...command], fail);
    drivers.push(driver);
    return newUser(driver);
  };
  const timer = setTimeout(() => fail(new Error("timed out waiting for the client")), 2 * patienceMs);
  try {
    await Promise.race([rule({ ...world, name: `${randomUUID()}.locks.test`, start }), failure]);
  } catch (error) {
    const logs = drivers.map((driver) => driver.stderr().slice(-1_000));
    throw new Error([(error as Error).stack, ...logs].join("\n"), { cause: error });
  } finally {
    clearTimeout(timer);
    await Promise.all(drivers.splice(0).map((driver) => driver.kill()));
  }
}
