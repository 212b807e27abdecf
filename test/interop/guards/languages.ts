// How each language builds and lints its program of examples/fenced-write, and how it imports the migration.

import { equal } from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { cachedFolder, installOnce } from "../../support/cache.ts";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has, Missing, type Need } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { root, run } from "../../support/run.ts";
import { pythonEnvironment, requirementsIn } from "../../support/toolchains.ts";
import { go } from "../clients/go.ts";
import { buildJava, dependenciesOf, javac, maven, quickStart } from "../clients/java-build.ts";
import { languages as clients } from "../clients/languages.ts";
import { develop, mypyCache } from "../clients/python.ts";
import { driver } from "../fencing/java.ts";

export type Language = "typescript" | "python" | "go" | "java";

type Command = readonly string[];

interface Build {
  /** Builds the program of examples/fenced-write, which is in this folder. */
  readonly example: (notes: string) => Promise<Command>;
  /** Prints the client's constants for the migration and for the table, with nothing between them. */
  readonly printSql: () => Command;
  /** Checks today's example. Biome does that for TypeScript. */
  readonly lint?: () => Promise<void>;
}

export const noteFolder: string = join(root, "examples", "fenced-write");

/** Writes the text into a new folder, and returns the path. */
function saved(name: string, text: string): string {
  const file = join(temporaryDirectory(), name);
  writeFileSync(file, text);
  return file;
}

/** Each returns the need if this machine lacks the language. Its commands run in `noteFolder`. */
export const builds: Readonly<Record<Language, () => Promise<Build | Need>>> = {
  typescript: async () => ({
    example: async (notes) => [process.execPath, join(notes, "note.mjs")],
    printSql: () => [
      process.execPath,
      "--eval",
      `const guards = require("lockmgr/guards");
      process.stdout.write(guards.postgresFenceSql + guards.postgresFenceTable);`,
    ],
  }),
  python: async () => {
    const packages = requirementsIn(join(root, "test/interop/guards/requirements.txt"));
    const { folder, reason } = await pythonEnvironment("python-postgres", packages);
    if (folder === null) return reason;
    const [python, sources] = [join(folder, "python"), join(root, "clients/python/src")];
    const command = ["env", `PYTHONPATH=${sources}`, python, "-B"];
    return {
      example: async (notes) => [...command, join(notes, "note.py")],
      printSql: () => [
        ...command,
        "-c",
        "from lockmgr.guards import *; print(POSTGRES_FENCE_SQL + POSTGRES_FENCE_TABLE, end='')",
      ],
      lint: async () => {
        const tools = await clients.python.driver();
        if (tools.command === null) throw new Missing(tools.reason);
        const files = ["--no-cache", "--config", "pyproject.toml", noteFolder];
        await develop("ruff", ["format", "--diff", ...files]);
        await develop("ruff", ["check", ...files]);
        const flags = [`--cache-dir=${mypyCache("guards")}`, "--follow-imports=silent"];
        await develop("mypy", [...flags, "--python-executable", python, noteFolder], { MYPYPATH: sources });
      },
    };
  },
  go: async () => {
    if (!has("Go")) return "go";
    throwIfFailed(await fetchStep("go", ["mod", "download"], { cwd: noteFolder }));
    return {
      example: async (cwd) => {
        const program = join(temporaryDirectory(), "program");
        await go("build", ["-o", program, "."], { cwd });
        return ["env", "GORACE=halt_on_error=1", program];
      },
      printSql: () => {
        const source = `package main
          import ("fmt"; "lockmgr/guards")
          func main() { fmt.Print(guards.PostgresFenceSQL + guards.PostgresFenceTable) }`;
        return ["go", "run", saved("print.go", source)];
      },
      lint: async () => {
        equal((await run("gofmt", ["-d", noteFolder])).output, "");
        await go("vet", ["."], { cwd: noteFolder });
      },
    };
  },
  java: async () => {
    const { folder, reason } = await buildJava();
    if (folder === null) return reason;
    const jdbc = cachedFolder("jdbc", driver);
    const problem = await installOnce(jdbc, async (cwd) => {
      const goal = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy";
      const { code, output } = await maven([goal, `-Dartifact=${driver}`, `-DoutputDirectory=${cwd}`], { cwd });
      return code === 0 ? null : output;
    });
    throwIfFailed(problem);
    const client = join(folder, "client");
    const path = [join(client, "target", "classes"), dependenciesOf(client), `${jdbc}/*`].join(delimiter);
    return {
      example: async (notes) => {
        const classes = temporaryDirectory();
        await javac(path, classes, [join(notes, "Note.java")]);
        return ["java", ...quickStart, "-cp", [classes, path].join(delimiter), "Note"];
      },
      printSql: () => {
        const source = "void main() { IO.print(lockmgr.PostgresFence.SQL + lockmgr.PostgresFence.TABLE); }";
        return ["java", ...quickStart, "-cp", path, saved("Print.java", source)];
      },
      lint: async () => {
        await javac(path, temporaryDirectory(), ["-Xlint:all,-path", "-Werror", join(noteFolder, "Note.java")]);
      },
    };
  },
};
