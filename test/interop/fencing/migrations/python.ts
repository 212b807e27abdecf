// The migration tools of Python, through their command lines.

import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Missing } from "../../../support/needs.ts";
import { pythonEnvironment, requirementsIn } from "../../../support/toolchains.ts";
import { type Environment, fencingFolder, onPage, outputOf, project } from "../snippets.ts";
import type { Tool } from "./tool.ts";

interface PythonProject {
  readonly cwd: string;
  /** Runs `python -m` with these arguments, and returns its standard output. */
  readonly module: (command: string) => Promise<string>;
}

async function pythonProject(files: Readonly<Record<string, string>>, env: Environment): Promise<PythonProject> {
  const { folder, reason } = await pythonEnvironment("migrations-python", [
    ...requirementsIn(join(fencingFolder, "migrations", "requirements.txt")),
    ...requirementsIn(join(fencingFolder, "requirements.txt")).filter((line) => /^(django|psycopg\[|sqlal)/.test(line)),
  ]);
  if (folder === null) throw new Missing(reason);
  const cwd = project(files);
  return { cwd, module: (command) => outputOf([join(folder, "python"), "-m", ...command.split(" ")], { cwd, env }) };
}

/** Edits a file that a tool has generated. */
function replaceIn(file: string, pattern: RegExp, text: string): void {
  const before = readFileSync(file, "utf8");
  assert.match(before, pattern);
  writeFileSync(
    file,
    before.replace(pattern, () => text),
  );
}

const alembicModels = `from sqlalchemy import BigInteger, orm
class Base(orm.DeclarativeBase): pass
class Report(Base):
    __tablename__ = "reports"
    id: orm.Mapped[int] = orm.mapped_column(BigInteger, primary_key=True)
    body: orm.Mapped[str]
`;

const alembic: Tool = {
  name: "Alembic",
  migrate: async ({ place }, env) => {
    const { cwd, module } = await pythonProject({ "models.py": alembicModels }, env);
    await module("alembic init migrations");
    replaceIn(join(cwd, "alembic.ini"), /^sqlalchemy.url = .*/m, "sqlalchemy.url = postgresql+psycopg://");
    const script = join(cwd, "migrations", "env.py");
    replaceIn(script, /^target_metadata = None/m, "from models import Base\ntarget_metadata = Base.metadata");
    replaceIn(script, /context.configure\(\s*connection=[^)]*\)/, onPage("context.configure("));
    const generateAndApply = async () => {
      await module("alembic revision --autogenerate");
      await module("alembic upgrade head");
    };
    await generateAndApply();
    await module("alembic revision --rev-id fence --message sql");
    replaceIn(join(cwd, "migrations", "versions", "fence_sql.py"), /\bpass$/m, place);
    await module("alembic upgrade head");
    return () => {
      appendFileSync(join(cwd, "models.py"), "    title: orm.Mapped[str | None]\n");
      return generateAndApply();
    };
  },
};

const djangoFiles = {
  "settings.py": `import os
SECRET_KEY = "test"
INSTALLED_APPS = ["shop"]
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}`,
  "shop/__init__.py": "",
  "shop/models.py": `from django.db import models
class Report(models.Model):
    class Meta:
        db_table = "reports"
    body = models.TextField()
`,
};

/** A project whose second migration has these operations. */
export async function djangoProject(operations: readonly string[], env: Environment): Promise<PythonProject> {
  const created = await pythonProject(djangoFiles, { ...env, DJANGO_SETTINGS_MODULE: "settings" });
  await created.module("django makemigrations shop");
  await created.module("django makemigrations shop --empty --name fence");
  const file = join(created.cwd, "shop", "migrations", "0002_fence.py");
  replaceIn(file, /operations = \[/, `operations = [${operations.join(", ")}`);
  return created;
}

const django: Tool = {
  name: "Django",
  migrate: async ({ place }, env) => {
    const { cwd, module } = await djangoProject([place], env);
    await module("django migrate");
    return async () => {
      appendFileSync(join(cwd, "shop", "models.py"), "    title = models.TextField(null=True)\n");
      await module("django makemigrations");
      await module("django migrate");
    };
  },
};

export const pythonTools: readonly Tool[] = [alembic, django];
