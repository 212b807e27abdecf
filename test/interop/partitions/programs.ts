// Builds the programs in examples/partitions, as they are or with a statement in place of their step.

import { ok } from "node:assert/strict";
import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { root } from "../../support/run.ts";
import { go } from "../clients/go.ts";
import { clientClasspath } from "../clients/java.ts";
import { javac, quickStart } from "../clients/java-build.ts";
import type { languages } from "../clients/languages.ts";
import { pythonCommand } from "../clients/python.ts";

export type Language = keyof typeof languages;
/** A command that takes the number of partitions. */
export type Program = readonly string[];

interface Example {
  readonly file: string;
  /** Makes the work of partition 0 fail with "broken step". */
  readonly failure: string;
  readonly build: (file: string, folder: string) => Promise<Program>;
}

const examples: Readonly<Record<Language, Example>> = {
  typescript: {
    file: "partitions.ts",
    failure: 'if (partition === 0) throw new Error("broken step");',
    build: async (file, folder) => {
      mkdirSync(join(folder, "node_modules"));
      symlinkSync(root, join(folder, "node_modules", "lockmgr"));
      writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
      return [process.execPath, file];
    },
  },
  python: {
    file: "partitions.py",
    failure: 'assert partition != 0, "broken step"',
    build: async (file) => pythonCommand(file),
  },
  go: {
    file: "partitions.go",
    failure: 'if partition == 0 { return errors.New("broken step") }',
    build: async (file, folder) => {
      await go("build", ["-o", join(folder, "worker"), file]);
      return ["env", "GORACE=halt_on_error=1", join(folder, "worker")];
    },
  },
  java: {
    file: "Partitions.java",
    failure: 'if (partition == 0) throw new IllegalStateException("broken step");',
    build: async (file, folder) => {
      await javac(clientClasspath(), folder, [file]);
      return ["java", ...quickStart, "-cp", [folder, clientClasspath()].join(delimiter), "Partitions"];
    },
  },
};

/** The language's driver must have been built. */
export function buildProgram(language: Language, { isFailing = false } = {}): Promise<Program> {
  const { file, failure, build } = examples[language];
  const source = readFileSync(join(root, "examples", "partitions", file), "utf8");
  const step = /(\/\/|#) Do one short step.*/;
  ok(step.test(source), `${file} has no step`);
  const folder = temporaryDirectory();
  writeFileSync(join(folder, file), isFailing ? source.replace(step, failure) : source);
  return build(join(folder, file), folder);
}
