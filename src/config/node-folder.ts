// `serve --dir`: the variables that the folder of a node adds to its environment.

import { resolve } from "node:path";
import { type EnvFile, readEnvFile } from "../system/env-file.ts";
import { path, unquoted } from "./kinds.ts";
import { nearMisses } from "./near-misses.ts";
import { type Environment, table, variables } from "./table.ts";

const kinds = new Map(variables.map((variable) => [variable as string, table[variable].kind]));

export function readNodeFolder(flags: ReadonlyMap<string, string>, env: Environment, heapBytes: number): EnvFile {
  const folder = flags.get("dir");
  if (folder === undefined || flags.has("help") || flags.has("version")) return { values: {}, problems: [] };
  if (folder === "") return { values: {}, problems: ["--dir: needs a value: --dir=…"] };
  if (flags.has("dev")) return { values: {}, problems: ["--dir: cannot be combined with --dev"] };
  const isSet = (name: string): boolean => unquoted(env[name]?.trim() ?? "") !== "";

  function problemOf(name: string, value: string): string | null {
    if (value === "" || isSet(name)) return null;
    if (name === "NODE_OPTIONS" || name === "NODE_EXTRA_CA_CERTS")
      return "Node.js needs it before this file is read; set it in the environment";
    const read = kinds.get(name)?.parse(value, heapBytes);
    if (read === undefined) return nearMisses({ [name]: value })[0]?.slice(`${name}: `.length) ?? null;
    return "problem" in read ? read.problem : null;
  }

  const { values, problems } = readEnvFile(folder, { env, isPath: (name) => kinds.get(name) === path, problemOf });
  const all = { ...values, DATA_DIR: values.DATA_DIR || resolve(folder, table.DATA_DIR.defaultValue) };
  return { values: Object.fromEntries(Object.entries(all).filter(([name]) => !isSet(name))), problems };
}
