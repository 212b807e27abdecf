// Builds the programs in examples/partitions, or those of the last release, with today's clients.

import { mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { lastRelease, releasedFile } from "../../../tools/releases.ts";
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
  readonly build: (file: string, folder: string) => Promise<Program>;
}

const examples: Readonly<Record<Language, Example>> = {
  typescript: {
    file: "partitions.ts",
    build: async (file, folder) => {
      mkdirSync(join(folder, "node_modules"));
      symlinkSync(root, join(folder, "node_modules", "lockmgr"));
      writeFileSync(join(folder, "package.json"), '{ "type": "module" }');
      return [process.execPath, file];
    },
  },
  python: {
    file: "partitions.py",
    build: async (file) => pythonCommand(file),
  },
  go: {
    file: "partitions.go",
    build: async (file, folder) => {
      await go("build", ["-o", join(folder, "worker"), file]);
      return ["env", "GORACE=halt_on_error=1", join(folder, "worker")];
    },
  },
  java: {
    file: "Partitions.java",
    build: async (file, folder) => {
      await javac(clientClasspath(), folder, [file]);
      return ["java", ...quickStart, "-cp", [folder, clientClasspath()].join(delimiter), "Partitions"];
    },
  },
};

/** The language's driver must have been built. */
export async function buildProgram(language: Language, { isReleased = false } = {}): Promise<Program> {
  const { file, build } = examples[language];
  const path = `examples/partitions/${file}`;
  const source = isReleased ? await releasedFile(lastRelease, path) : readFileSync(join(root, path), "utf8");
  const folder = temporaryDirectory();
  writeFileSync(join(folder, file), source);
  return build(join(folder, file), folder);
}
