// Runs the snippets of the section "MySQL, SQLite and MongoDB" against those stores, in the nightly tier.

import assert from "node:assert/strict";
import { join } from "node:path";
import { cachedFolder, installOnce } from "../../support/cache.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has, Missing } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { freePort } from "../../support/nodes/ports.ts";
import type { Report } from "../../support/report.ts";
import { type Server, startServer } from "../../support/servers.ts";
import { buildPython } from "./python.ts";
import { outputOf, snippetsOf } from "./snippets.ts";

interface Store {
  /** The server gives its port to `db` as PORT. */
  readonly start?: () => Promise<Server>;
  /** Creates report 7, and defines `stored`, which reads its body on another connection. */
  readonly db: string;
}

const main = `from app.db import stored
from app.snippet import raise_fence, save
for old in (1_798_000_000_000, 2**53):
    assert save(7, old, "valid") and stored() == "valid", "a valid token writes"
    assert save(7, old, "valid"), "a write of the same values is not stale"
    assert save(7, old, "equal") and stored() == "equal", "an equal token writes"
    assert not save(7, old - 1, "stale") and stored() == "equal", "a write raises the fence"
    raise_fence(7, old + 1)
    assert not save(7, old, "stale") and stored() == "equal", "a raised fence stops the former holder"
    raise_fence(7, old)
    assert not save(7, old, "stale") and stored() == "equal", "the former holder cannot lower the fence"
    assert save(7, old + 1, "next") and stored() == "next", "the next holder writes"
    try:
        save(7, old + 1, "bad")
    except Exception as error:
        assert "unrelated_rule" in str(error), error
    else:
        raise AssertionError("another error is not taken for a stale token")`;

const sqlTable = `for statement in (
    "CREATE TABLE reports (id bigint PRIMARY KEY, body text, CONSTRAINT unrelated_rule CHECK (body <> 'bad'))",
    "INSERT INTO reports VALUES (7, '')",
    "ALTER TABLE reports ADD fence bigint NOT NULL DEFAULT 0",
):
    cursor.execute(statement)
def stored():
    cursor.execute("SELECT body FROM reports")
    return cursor.fetchall()[0][0]`;

const stores: Readonly<Record<string, Store>> = {
  MySQL: {
    start: async () => {
      const program = await condaProgram("mysql-server=9.6", "mysqld");
      const [directory, port] = [temporaryDirectory(), await freePort()];
      const flags = ["--no-defaults", `--datadir=${directory}/data`, ...(process.getuid?.() ? [] : ["--user=root"])];
      await outputOf([program, ...flags, "--initialize-insecure"]);
      const args = [...flags, "--bind-address=127.0.0.1", `--port=${port}`, `--socket=${directory}/s`, "--mysqlx=OFF"];
      return startServer(directory, { program, args, port, signal: "SIGKILL", env: { PORT: String(port) } });
    },
    db: `import pymysql
settings = {"host": "127.0.0.1", "port": int(os.environ["PORT"]), "user": "root"}
cursor = pymysql.connect(**settings, autocommit=True).cursor()
cursor.execute("CREATE DATABASE app")
cursor.execute("USE app")
settings["database"] = "app"
${sqlTable}`,
  },
  SQLite: {
    db: `import sqlite3
connection = sqlite3.connect(__file__ + ".sqlite")
cursor = sqlite3.connect(__file__ + ".sqlite", isolation_level=None).cursor()
${sqlTable}`,
  },
  MongoDB: {
    start: async () => {
      const program = await condaProgram("mongodb=8.3", "mongod");
      const [directory, port] = [temporaryDirectory(), await freePort()];
      const args = ["--dbpath", directory, "--bind_ip", "127.0.0.1", "--port", String(port), "--nounixsocket"];
      return startServer(directory, { program, args, port, signal: "SIGKILL", env: { PORT: String(port) } });
    },
    db: `import pymongo
database = pymongo.MongoClient("127.0.0.1", int(os.environ["PORT"])).app
reports = database.create_collection("reports", validator={"body": {"$nin": ["bad", "unrelated_rule"]}})
reports.insert_one({"_id": 7, "body": ""})
def stored():
    return reports.find_one()["body"]`,
  },
};

export async function runColumns(report: Report, word: string): Promise<void> {
  if (word === "") return;
  const snippets = snippetsOf("MySQL, SQLite and MongoDB", "###");
  for (const [name, { start, db }] of Object.entries(stores)) {
    if (word !== "all" && !name.includes(word)) continue;
    await report.rule(`fencing: a fence in the data rejects a stale token in ${name}`, async () => {
      const command = await buildPython(snippets.get(name) ?? assert.fail(`the page has no ${name}`), db, main);
      const server = await start?.();
      await outputOf(command, { env: server?.env ?? {} }).finally(server?.stop);
    });
  }
}

async function condaProgram(wanted: string, program: string): Promise<string> {
  if (!has("micromamba")) throw new Missing("micromamba");
  const folder = cachedFolder(program, wanted);
  const flags = ["--yes", "--quiet", "--override-channels", "--channel", "conda-forge"];
  const create = (target: string) => fetchStep("micromamba", ["create", ...flags, "--prefix", `${target}/env`, wanted]);
  throwIfFailed(await installOnce(folder, create));
  return join(folder, "env", "bin", program);
}
