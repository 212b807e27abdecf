// A client of the SDK with a scripted node. Both exist only while `use` runs.

import { type Client, type ConnectOptions, connect, type LockError } from "../../src/client/index.ts";
import { type ScriptedNode, withNode } from "../support/scripted-node/node.ts";
import type { Table } from "../support/scripted-node/table.ts";
import { patient } from "./time.ts";

export type Use = (client: Client, node: ScriptedNode) => Promise<void>;

export const withClient = (use: Use, options: ConnectOptions = patient, table: Partial<Table> = {}) =>
  withNode(async (node) => {
    Object.assign(node.table, table);
    await using client = await connect(node.endpoint, options);
    await use(client, node);
  });

export const codeOf = (error: unknown) => (error as LockError).code;
