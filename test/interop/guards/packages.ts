// The npm packages of the stores, which are installed in `examples`, and the parts of them that the tests use.

import type { EventEmitter } from "node:events";
import { createRequire } from "node:module";
import { join } from "node:path";
import type { RedisClient, S3Store } from "../../../src/client/guards/index.cts";
import { root } from "../../support/run.ts";

export type Environment = Readonly<Record<string, string>>;

interface Packages {
  readonly pg: {
    readonly Client: new (url: string) => Postgres;
  };
  readonly redis: {
    readonly createClient: (options: { url: string; socket: { connectTimeout: number } }) => Redis;
  };
  readonly ioredis: { readonly Redis: new (url: string, options: { keyPrefix: string }) => Ioredis };
  readonly "@aws-sdk/client-s3": {
    readonly S3: new (options: {
      endpoint: string;
      region: string;
      forcePathStyle: boolean;
      credentials: { accessKeyId: string; secretAccessKey: string };
    }) => S3Store;
  };
}

export interface Postgres extends EventEmitter {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: readonly unknown[] }>;
  connect(): Promise<unknown>;
  end(): Promise<void>;
}

interface Redis extends RedisClient {
  connect(): Promise<unknown>;
  close(): Promise<unknown>;
  get(key: string): Promise<string | null>;
  sendCommand(words: readonly string[]): Promise<unknown>;
  multi(): RedisClient & { exec(): Promise<unknown[]> };
}

interface Ioredis {
  eval(script: string, keyCount: number, ...words: string[]): Promise<unknown>;
  mget(...keys: string[]): Promise<(string | null)[]>;
  pipeline(): Pick<Ioredis, "eval"> & { exec(): Promise<unknown> };
  quit(): Promise<unknown>;
}

/** After `installExamples`. */
export const load = <Name extends keyof Packages>(name: Name): Packages[Name] =>
  createRequire(join(root, "examples", "package.json"))(name);

export const postgresUrl = ({ PGHOST, PGPORT, PGDATABASE, PGUSER }: Environment): string =>
  `postgresql://${PGHOST}:${PGPORT}/${PGDATABASE}?user=${PGUSER}`;

export async function errorCodeOf(call: Promise<unknown>): Promise<string> {
  try {
    await call;
    return "no error";
  } catch (error) {
    return String((error as { code?: unknown }).code ?? error);
  }
}
