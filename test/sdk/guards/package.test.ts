import { createRequire } from "node:module";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { LockError } from "../../../src/client/errors.cts";
import { rejection } from "../../support/promises.ts";

/** The name by which other programs import the guards. */
const guards: string = "lockmgr/guards";

interface Guards {
  readonly fencedRedisCommands: (client: unknown, options: unknown) => Promise<unknown>;
}

const test = suite("sdk/guards/package");

test("`import` and `require` return the same guards, with the error class of the SDK", async () => {
  const required = createRequire(import.meta.url)(guards) as Guards;
  const imported = (await import(guards)) as Guards;
  assert.is(imported.fencedRedisCommands, required.fencedRedisCommands);
  const refusing = { eval: async () => [0, "2"] };
  const error = await rejection(imported.fencedRedisCommands(refusing, { fenceKey: "fence", token: 1, commands: [] }));
  assert.instance(error, LockError);
});

test.run();
