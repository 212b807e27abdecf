// Programs that block their event loop or are suspended, in separate processes. The test resumes them when enough time
// has passed.

import { setTimeout as pause } from "node:timers/promises";
import * as assert from "uvu/assert";
import { withNode } from "../support/scripted-node/node.ts";
import { suite } from "../support/suite.ts";
import { type Program, withProgram } from "./program.ts";
import { newGroup, patient } from "./time.ts";

const test = suite("paused programs");
const concurrent = newGroup();

/** Long enough for renewals on a machine that pauses for a few seconds. */
const ttlMs = 10_000;

/** Runs a program with `lock`, and with `events`, the number of abort events so far. */
const withLock = (body: string, use: (program: Program & { readonly cut: () => void }) => Promise<void>) =>
  withNode((node) => {
    const options = { ...patient, ttlMs, renewMs: 500 };
    const beginning = `const lock = await client.acquire("a");
       let events = 0;
       lock.signal.addEventListener("abort", () => events++);`;
    node.table.usableMs = () => 0.9 * ttlMs;
    const cut = () => node.withhold("renew", "hello", "ping");
    return withProgram({ endpoints: node.endpoint, options, body: `${beginning}\n${body}` }, (program) =>
      use({ ...program, cut }),
    );
  });

test(
  "a program that blocks its event loop past the ttl keeps its lock",
  concurrent(() =>
    withLock(
      `print("held");
       blockUntilResumed();
       print(lock.state, lock.signal.aborted);`,
      async ({ next, resume }) => {
        assert.is(await next(), "held");
        await pause(ttlMs + 1_000);
        resume();
        assert.is(await next(), "held false");
      },
    ),
  ),
);

test(
  "a program that blocked its event loop sees the loss of its lock at its first read, before any event",
  concurrent(() =>
    withLock(
      `print("held");
       blockUntilResumed();
       print(lock.signal.aborted, lock.state, lock.lossReason);
       print(events, client.closed.aborted);`,
      async ({ next, cut, resume }) => {
        assert.is(await next(), "held");
        cut();
        await pause(ttlMs);
        resume();
        assert.is(await next(), "true lost unreachable");
        assert.is(await next(), "1 false");
      },
    ),
  ),
);

test(
  "a program that was suspended past the ttl sees the loss of its lock at its first read",
  concurrent(() =>
    withLock(
      `print("held");
       blockUntilResumed();
       print(lock.state, lock.token, lock.signal.aborted, lock.remainingMs);`,
      async ({ child, next, resume }) => {
        assert.is(await next(), "held");
        child.kill("SIGSTOP");
        await pause(ttlMs);
        resume();
        child.kill("SIGCONT");
        assert.is(await next(), "lost 1 true 0");
      },
    ),
  ),
);

test.run();
