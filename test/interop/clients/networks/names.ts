// How every client resolves names, and which certificates it accepts for them.

import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { at } from "../../../support/nodes/cluster.ts";
import { freePort } from "../../../support/nodes/ports.ts";
import { until } from "../../../support/patience.ts";
import { assertSafe } from "../../../support/stalls.ts";
import { expect } from "../scenario.ts";
import { type Rule, slowLookUpMs } from "./rule.ts";
import { startTap } from "./tap.ts";
import { certifiedIp, token } from "./world.ts";

const [firstIp, secondIp, thirdIp] = ["192.0.2.2", "192.0.2.3", "192.0.2.4"] as const;

/** A client may use the result of a look-up this long. */
const freshMs = 1_200;

/** The session at the first address ends. The second one has become silent, and the name now has only `ip`. */
async function leaveStaleAttempt({ name, names, healthy, start }: Parameters<Rule>[0], ip: string): Promise<void> {
  names.answers.set(name, { ips: [firstIp, secondIp] });
  const first = await startTap(firstIp, await freePort(), healthy);
  const second = await startTap(secondIp, first.port, "reset");
  const current = ip === firstIp ? first : await startTap(ip, first.port, healthy);
  const user = start();
  await expect(user.connect({ endpoints: `${name}:${first.port}` }));
  const release = await user.hold();
  await pause(freshMs);
  names.answers.set(name, { ips: [ip], delayMs: 100 });
  second.redirect("silent");
  const [before, endedAt] = [current.connections(), performance.now()];
  first.redirect(healthy);
  await until("the client dials the current address", () => current.connections() > before);
  const spanMs = performance.now() - endedAt;
  assert.ok(spanMs < 3_000, `the client has waited out the gap: ${spanMs.toFixed(0)} ms`);
  await release();
}

export const nameRules: Readonly<Record<string, Rule>> = {
  "look-ups that are slower than one attempt only delay the connection": async ({ name, names, healthy, start }) => {
    names.answers.set(name, { ips: [firstIp], delayMs: slowLookUpMs });
    const { port } = await startTap(firstIp, await freePort(), healthy);
    await expect(start().connect({ endpoints: `${name}:${port}` }));
  },

  "a name without a response is reported as such, and holds up no other endpoint": async (context) => {
    const { name, names, healthy, start } = context;
    names.answers.set(name, "silent");
    const user = start();
    const { error } = await user.fail({ endpoints: `${name}:9090` }, /resolv/, new RegExp(name));
    assert.equal(error, "UNREACHABLE");
    await expect(user.connect({ endpoints: `${name}:9090,127.0.0.1:${healthy}` }));
  },

  "a name that does not exist yet is looked up until it does": async ({ name, names, healthy, start }) => {
    const { port } = await startTap(firstIp, await freePort(), healthy);
    const connected = start().connect({ endpoints: `${name}:${port}` });
    await until("the name is looked up", () => names.asked.has(name));
    names.answers.set(name, { ips: [firstIp] });
    await expect(connected);
  },

  "a lock survives if the first address of a name loses its quorum": async (context) => {
    const { name, names, healthy, cutOff, start } = context;
    names.answers.set(name, { ips: [firstIp, secondIp] });
    const first = await startTap(firstIp, await freePort(), healthy);
    const user = start();
    await expect(user.connect({ endpoints: `${name}:${first.port}` }));
    const release = await user.hold();
    const before = first.connections();
    first.redirect(cutOff);
    await until("the client reaches the node that is cut off", () => first.connections() > before);
    await startTap(secondIp, first.port, healthy);
    await user.hold();
    await release();
  },

  "a lock survives a new address of its name, and then a name server that fails or is silent": async (context) => {
    const { name, names, healthy, start } = context;
    names.answers.set(name, { ips: [firstIp] });
    const first = await startTap(firstIp, await freePort(), healthy);
    const second = await startTap(secondIp, first.port, healthy);
    const user = start();
    await expect(user.connect({ endpoints: `${name}:${first.port}` }));
    const release = await user.hold();
    names.answers.set(name, { ips: [secondIp] });
    first.redirect("reset");
    await user.hold();
    for (const answer of ["failing", "silent"] as const) {
      names.answers.set(name, answer);
      second.redirect(healthy);
      await user.hold();
    }
    await release();
  },

  ...Object.fromEntries(
    Object.entries({ "has lost its address": firstIp, "has new addresses": thirdIp }).map(([change, ip]) => [
      `an idle client leaves a silent attempt when its name ${change}`,
      (context) => leaveStaleAttempt(context, ip),
    ]),
  ),

  "a slow attempt outlasts a look-up that fails": async ({ name, names, healthy, start }) => {
    names.answers.set(name, { ips: [firstIp] });
    const tap = await startTap(firstIp, await freePort(), healthy);
    const user = start();
    await expect(user.connect({ endpoints: `${name}:${tap.port}` }));
    await pause(freshMs);
    names.answers.set(name, "failing");
    const before = tap.connections();
    tap.redirect("silent");
    await until("the client dials", () => tap.connections() > before);
    await pause(1_500);
    assert.equal(tap.connections(), before + 1);
  },

  "a client reconnects although each look-up returns another address": async ({ name, names, healthy, start }) => {
    const ips = [firstIp, secondIp, thirdIp];
    const port = await freePort();
    const taps = await Promise.all(ips.map((ip) => startTap(ip, port, healthy)));
    let lookUps = 0;
    names.answers.set(name, {
      get ips() {
        return [at(ips, lookUps++ % ips.length)];
      },
    });
    const user = start();
    await expect(user.connect({ endpoints: `${name}:${port}` }));
    const release = await user.hold();
    await pause(freshMs);
    for (const tap of taps) tap.redirect(healthy);
    await release();
  },

  "TLS trusts the authorities of the system, and checks the name or IP address of the endpoint": async (context) => {
    const { name, names, secure, otherCaFile, start } = context;
    const { port } = await startTap("0.0.0.0", await freePort(), secure);
    const otherName = name.replace(".locks.", ".other.");
    names.answers.set(name, { ips: [firstIp, secondIp] }).set(otherName, { ips: [certifiedIp] });
    const user = start();
    const to = (host: string) => ({ endpoints: `https://${host}:${port}`, token });
    for (const wrong of [to(otherName), to(firstIp), { ...to(name), caFile: otherCaFile }]) {
      assert.equal((await user.fail(wrong, /certificate|verification|handshake/i)).error, "UNREACHABLE");
    }
    for (const host of [name, certifiedIp]) await expect(user.connect(to(host)));
  },

  "a token without TLS does not follow a name under localhost to another machine": async (context) => {
    const { name, names, healthy, start } = context;
    names.answers.set(`${name}.localhost`, { ips: [firstIp] });
    const remote = await startTap(firstIp, await freePort(), healthy);
    // A client may also reject the name at once, or take it for 127.0.0.1.
    await start().fail({ endpoints: `${name}.localhost:${remote.port}`, token }, /token|refused/i);
    assertSafe(remote.received() === "", "the token has gone to another machine");
  },
};
