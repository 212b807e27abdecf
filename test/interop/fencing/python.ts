// Lints the snippets in Python, and puts each into a package with the module `db` that it imports.

import { join } from "node:path";
import { Missing } from "../../support/needs.ts";
import { root } from "../../support/run.ts";
import { pythonEnvironment, requirementsIn } from "../../support/toolchains.ts";
import { fencingFolder, type Library, outputOf, project } from "./snippets.ts";

const client = join(root, "clients", "python");

/** Returns the command that runs `main`. The usual library gets only the packages of psycopg. */
export async function buildPython(snippet: string, db: string, main: string, isUsual = false): Promise<string[]> {
  const { folder, reason } = await pythonEnvironment("fencing-python", [
    ...requirementsIn(join(client, "requirements-dev.txt")).filter((line) => line.startsWith("ruff")),
    ...requirementsIn(join(fencingFolder, "requirements.txt")).filter((line) => !isUsual || line.startsWith("psycopg")),
  ]);
  if (folder === null) throw new Missing(reason);
  const cwd = project({ "app/snippet.py": snippet, "app/db.py": `import os\n${db}`, "main.py": main });
  for (const command of [["format", "--diff"], ["check"]]) {
    const flags = ["--no-cache", "--config", join(client, "pyproject.toml")];
    await outputOf([join(folder, "ruff"), ...command, ...flags, "app/snippet.py"], { cwd });
  }
  return [join(folder, "python"), join(cwd, "main.py")];
}

/** An asynchronous `db` has the event loop of its connections. `check_second_read` tests the table of CLIENTS.md. */
const main = `import inspect, os, subprocess, sys, traceback
from app import db, snippet
if "PREVIOUS_HOLDER" in os.environ:
    early = db.load()
    subprocess.run(os.environ["PREVIOUS_HOLDER"], shell=True, check=True)
    db.check_second_read()
for step in sys.argv[1:]:
    token, body = step.split(":")
    try:
        result = snippet.save(7, int(token), body)
        print(str(db.loop.run_until_complete(result) if inspect.iscoroutine(result) else result).lower())
    except Exception:
        traceback.print_exc()
        print("failed")`;

const library = (name: string, db: string, more: Pick<Library, "isUsual"> = {}): Library => ({
  name,
  ...more,
  loadsEarly: db.includes("def load"),
  build: (snippet) => buildPython(snippet, db, main, more.isUsual),
});

const model = `from sqlalchemy import BigInteger, orm
class Base(orm.DeclarativeBase): pass
class Report(Base):
    __tablename__ = "reports"
    id: orm.Mapped[int] = orm.mapped_column(BigInteger, primary_key=True)
    body: orm.Mapped[str]`;

const checkIdentityMap = `def check_second_read():
    assert load().body == "loaded"`;

export const pythonLibraries: readonly Library[] = [
  library(
    "psycopg",
    `import atexit, psycopg_pool
pool = psycopg_pool.ConnectionPool(open=True, kwargs={"prepare_threshold": None} if "PGBOUNCER" in os.environ else {})
atexit.register(pool.close)`,
    { isUsual: true },
  ),
  library(
    "asyncpg",
    `import asyncio, asyncpg
loop = asyncio.new_event_loop()
pool = loop.run_until_complete(asyncpg.create_pool(loop=loop))`,
  ),
  library(
    "SQLAlchemy",
    `${model}
from sqlalchemy import create_engine
Session = orm.sessionmaker(create_engine("postgresql+psycopg://"))
request = Session()
def load(): return request.get_one(Report, 7)
${checkIdentityMap}`,
  ),
  library(
    "SQLAlchemy with asyncio",
    `${model}
import asyncio
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
loop = asyncio.new_event_loop()
async_session = async_sessionmaker(create_async_engine("postgresql+asyncpg://"))
request = async_session()
def load(): return loop.run_until_complete(request.get_one(Report, 7))
${checkIdentityMap}`,
  ),
  library(
    "Django",
    `import django
from django.conf import settings
from django.db import models
settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}})
django.setup()
class Report(models.Model):
    body = models.TextField()
    class Meta:
        app_label, db_table = "app", "reports"
def load(): return Report.objects.get(id=7)
def check_second_read(): assert load().body == "changed"`,
  ),
];
