// Runs tests like `npm test`, with the same arguments, and reports which code of `src` they have run: a table of the
// folders on standard output, and every line in coverage/report/index.html. It exits with the code of the tests.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join, relative, sep } from "node:path";
import { filesUnder, root, setUp } from "./setup.ts";

type Summary = Record<"lines" | "branches", { covered: number; total: number }>;

await setUp();
process.chdir(root);
rmSync("coverage", { recursive: true, force: true });
for (const folder of ["coverage/raw", "coverage/threads"]) {
  mkdirSync(folder, { recursive: true });
  // Some tests run programs as another user.
  chmodSync(folder, 0o777);
}

const args = ["--require", "./scripts/coverage-recorder.ts", "scripts/test.ts", ...process.argv.slice(2)];
const [code] = await once(spawn(process.execPath, args, { stdio: "inherit" }), "exit");
if (filesUnder("coverage/raw").length > 0) await report();
process.exit(code ?? 1);

async function report(): Promise<void> {
  // This package exists only after `setUp`.
  const { Report } = await import("c8");
  const hasOnlyTypes = (path: string) => /^(export \{\};|\/\/.*|\n)*$/.test(readFileSync(path, "utf8"));
  const onlyTypes = filesUnder("dist/src").filter((path) => path.endsWith(".js") && hasOnlyTypes(path));
  await new Report({
    all: true,
    include: ["dist/src/**"],
    exclude: ["**/generated/**", "**/*.generated.js", "**/*.bundle.*", "dist/src/commonjs/**", ...onlyTypes],
    extension: [".js", ".cjs"],
    omitRelative: true,
    resolve: "",
    tempDirectory: "coverage/raw",
    reportsDirectory: "coverage/report",
    reporter: ["html", "json", "json-summary"],
  }).run();

  const { total: _total, ...files }: Record<string, Summary> = JSON.parse(
    readFileSync("coverage/report/coverage-summary.json", "utf8"),
  );
  const pathOf = (file: string) => relative(root, file).replaceAll(sep, "/");
  const folders = new Set(Object.keys(files).flatMap((file) => /^src\/[^/]+\//.exec(pathOf(file)) ?? []));
  console.log(`\n${"folder".padEnd(16)}${"lines".padStart(9)}${"branches".padStart(10)}`);
  for (const folder of [...[...folders].sort(), "src/"]) {
    const inside = Object.entries(files).filter(([file]) => pathOf(file).startsWith(folder));
    const sum = (kind: keyof Summary, part: "covered" | "total") =>
      inside.reduce((total, [, summary]) => total + summary[kind][part], 0);
    const percent = (kind: keyof Summary) => `${((100 * sum(kind, "covered")) / sum(kind, "total")).toFixed(1)} %`;
    console.log(`${folder.padEnd(16)}${percent("lines").padStart(9)}${percent("branches").padStart(10)}`);
  }
  console.log(`\nEvery line is in ${join("coverage", "report", "index.html")}.`);
}
