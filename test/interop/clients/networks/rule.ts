// What a rule about networks gets: the shared servers, and programs that use the client under test.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { assertSafe } from "../../../support/stalls.ts";
import type { ConnectFields, Driver, Response } from "../driver.ts";
import { expect, patient } from "../scenario.ts";
import type { World } from "./world.ts";

/** The patience of a client with an attempt is at most 3 s. */
export const slowLookUpMs = 4_000;

/** A client needs up to one attempt to learn that a proxy or a name server is silent. */
const failingMs = 4_000;

/** The name of a rule has no colon, which ends it in the output. */
export type Rule = (context: Context) => Promise<void>;

interface Context extends World {
  /** A host name that no other rule uses. */
  readonly name: string;
  /** Starts a program with these environment variables. */
  readonly start: (env?: Readonly<Record<string, string>>) => User;
}

interface User {
  readonly connect: (fields: ConnectFields) => Promise<Response>;
  /** What the client has logged. */
  readonly stderr: () => string;
  /** Takes a lock. The result releases it, and rejects if the lock was lost. */
  readonly hold: () => Promise<() => Promise<void>>;
  /** Asserts that connecting fails with a message that has all these parts. */
  readonly fail: (fields: ConnectFields, ...parts: readonly RegExp[]) => Promise<Response>;
}

export function newUser({ send, stderr }: Driver): User {
  const connect: User["connect"] = (fields) => send({ op: "connect", ...patient, ...fields }).response;
  return {
    connect,
    stderr,
    hold: async () => {
      const { id: lock, response } = send({ op: "lock", names: [randomUUID()] });
      await expect(response);
      return () => expect(send({ op: "unlock", lock }).response);
    },
    fail: async (fields, ...parts) => {
      const response = await connect({ ...fields, connectTimeoutMs: failingMs });
      assertSafe(response.error !== undefined, `connected to ${fields.endpoints}`);
      for (const part of parts) assert.match(response.message ?? "", part);
      return response;
    },
  };
}
