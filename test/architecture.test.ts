import { execFileSync } from "node:child_process";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join, posix, relative } from "node:path";
import { fileURLToPath } from "node:url";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { channels } from "../src/actors/topology.ts";
import { codeLines, codeOf, functionsOf, importsOf } from "./source.ts";

/** The root of the repository. The compiled file is in dist/test. */
const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const read = (path: string): string => readFileSync(join(root, path), "utf8");

function filesUnder(folder: string, extension: RegExp): string[] {
  if (!existsSync(join(root, folder))) return [];
  return readdirSync(join(root, folder), { withFileTypes: true, recursive: true })
    .filter((entry) => entry.isFile() && extension.test(entry.name))
    .map((entry) => relative(root, join(entry.parentPath, entry.name)).split("\\").join("/"))
    .filter((path) => !path.includes("/generated/"))
    .sort();
}

const sources = filesUnder("src", /\.(c?ts|tsx)$/);
const tests = filesUnder("test", /\.ts$/);
const programs = [...sources, ...tests, ...filesUnder("bench", /\.ts$/), ...filesUnder("scripts", /\.mjs$/)];

/** The files of this repository that `path` imports, and the packages. */
function importsFrom(path: string): { files: string[]; packages: string[] } {
  const specifiers = importsOf(read(path));
  const isFile = (specifier: string) => specifier.startsWith(".");
  return {
    files: specifiers.filter(isFile).map((specifier) => posix.join(posix.dirname(path), specifier)),
    packages: specifiers.filter((specifier) => !isFile(specifier)),
  };
}

// scalars ← members ← operations ← records ← replication ← messages ← topology ← actor ← {gateway, raft, lock, lease,
// region} ← transport ← main
const kernel: Readonly<Record<string, number>> = {
  "scalars.ts": 0,
  "invariant.ts": 0,
  "fifo.ts": 0,
  "histogram.ts": 0,
  "hash-index.ts": 0,
  "large-map.ts": 1,
  "members.ts": 1,
  "overview.ts": 1,
  "principals.ts": 1,
  "ages.ts": 1,
  "deadlines.ts": 1,
  "limits.ts": 1,
  "config.ts": 2,
  "region-messages.ts": 2,
  "electorate.ts": 2,
  "operations.ts": 2,
  "records.ts": 3,
  "timing-messages.ts": 3,
  "remaining-time.ts": 3,
  "replication.ts": 4,
  "messages.ts": 5,
  "alarms.ts": 6,
  "topology.ts": 6,
  "actor.ts": 7,
};
const actorRank = 8;
const transportRank = 9;
const outermostRank = 10;
const commandLineRank = 11;

/** The layer of a file. Files of one layer may import each other. All other imports must lead to a lower rank. */
function layerOf(path: string): { name: string; rank: number } {
  const [, top, second] = path.split("/") as [string, string, string?];
  if (top === "actors" && second !== undefined) {
    const rank = kernel[second];
    return rank === undefined ? { name: `actors/${second}`, rank: actorRank } : { name: path, rank };
  }
  if (top === "transport") return { name: top, rank: transportRank };
  if (top === "cli") return { name: top, rank: commandLineRank };
  return { name: top, rank: outermostRank };
}

/** The actors of the service, the keeper of the SDK, and what the keeper imports. */
const isPure = (path: string): boolean => /^src\/(actors\/|client\/(keeper\/|enums\.ts|durations\.ts))/.test(path);

const linesMax = 300;
const functionLinesMax = 70;

function checkSizes(sizes: readonly (readonly [string, number])[], max: number) {
  assert.equal(
    sizes.filter(([, lines]) => lines > max),
    [],
  );
}

const test = suite("architecture");

test("imports form no cycle", () => {
  const done = new Set<string>();
  const visit = (path: string, importers: readonly string[]): void => {
    const start = importers.indexOf(path);
    if (start >= 0) throw new Error(`import cycle: ${[...importers.slice(start), path].join(" → ")}`);
    if (done.has(path)) return;
    for (const next of importsFrom(path).files) if (sources.includes(next)) visit(next, [...importers, path]);
    done.add(path);
  };
  for (const path of sources) visit(path, []);
});

test("imports lead inward: scalars ← operations ← messages ← topology ← actor ← actors ← transport ← main", () => {
  const outward = sources.flatMap((path) => {
    const own = layerOf(path);
    return importsFrom(path)
      .files.filter((target) => target.startsWith("src/"))
      .filter((target) => {
        const other = layerOf(target);
        return other.name !== own.name && other.rank >= own.rank;
      })
      .map((target) => `${path} imports ${target}`);
  });
  assert.equal(outward, []);
});

test("source files import no tests, benchmarks or scripts", () => {
  const strays = sources.flatMap((path) => importsFrom(path).files.filter((target) => !target.startsWith("src/")));
  assert.equal(strays, []);
});

test("the client library imports the generated native interface, and nothing else of the service", () => {
  const generated = "src/transport/generated/lockmgr/v1/";
  const strays = sources
    .filter((path) => path.startsWith("src/client/"))
    .flatMap((path) => importsFrom(path).files.map((target) => [path, target] as const))
    .filter(([, target]) => !target.startsWith("src/client/") && !target.startsWith(generated))
    .map(([path, target]) => `${path} imports ${target}`);
  assert.equal(strays, []);
});

test("the console imports nothing of the service, and its model imports no package and no view", () => {
  const strays = sources
    .filter((path) => path.startsWith("src/console/"))
    .flatMap((path) => {
      const { files, packages } = importsFrom(path);
      const isModel = path.startsWith("src/console/model/");
      const outside = files.filter((target) => !target.startsWith(isModel ? "src/console/model/" : "src/console/"));
      return [...outside, ...(isModel ? packages : [])].map((target) => `${path} imports ${target}`);
    });
  assert.equal(strays, []);
});

test("only the command line imports the client library", () => {
  const strays = sources
    .filter((path) => !path.startsWith("src/client/") && !path.startsWith("src/cli/"))
    .filter((path) => importsFrom(path).files.some((target) => target.startsWith("src/client/")));
  assert.equal(strays, []);
});

test("the command line uses the client library; only `serve` and `snapshot` import the service", () => {
  const strays = sources
    .filter((path) => path.startsWith("src/cli/"))
    .flatMap((path) => importsFrom(path).files.map((target) => [path, target] as const))
    .filter(([, target]) => !/^src\/(cli|client|transport\/generated)\//.test(target))
    .map(([path, target]) => `${path} imports ${target}`);
  const ofSnapshot = "src/cli/commands/snapshot.ts imports src/transport/storage/backup/";
  assert.equal(
    strays.filter((stray) => !stray.startsWith(ofSnapshot)),
    ["src/cli/main.ts imports src/main.ts"],
  );
});

test("actors import no packages and no modules of Node", () => {
  const strays = sources
    .filter(isPure)
    .flatMap((path) => importsFrom(path).packages.map((name) => `${path} imports ${name}`));
  assert.equal(strays, []);
});

test("actors load only pure code", () => {
  const strays = sources.filter(isPure).flatMap((path) =>
    importsOf(read(`dist/${path.replace(/ts$/, "js")}`))
      .filter((target) => !isPure(posix.join(posix.dirname(path), target.replace(/js$/, "ts"))))
      .map((target) => `${path} imports ${target}`),
  );
  assert.equal(strays, []);
});

test("actors have no clock, no randomness, no promises and no process", () => {
  const banned =
    /\b(Date|performance|Math\.random|set(Timeout|Interval|Immediate)|queueMicrotask|process|Promise|async|await|console|globalThis|crypto|fetch|Atomics|WeakRef|require)\b|\bimport\(/;
  const strays = sources.filter(isPure).flatMap((path) => {
    const found = codeOf(read(path)).match(banned);
    return found === null ? [] : [`${path} uses ${found[0]}`];
  });
  assert.equal(strays, []);
});

test("actors do not use try and catch", () => {
  const strays = sources.filter((path) => isPure(path) && /\b(try|catch)\b/.test(codeOf(read(path))));
  assert.equal(strays, []);
});

test("only main and the command line write to the console", () => {
  const strays = sources.filter((path) => layerOf(path).rank < outermostRank && /\bconsole\./.test(codeOf(read(path))));
  assert.equal(strays, []);
});

test("every test file runs its tests", () => {
  const idle = tests.filter((path) => path.endsWith(".test.ts") && !/^\s*\w[\w.]*\.run\(\);/m.test(codeOf(read(path))));
  assert.equal(idle, []);
});

test("no test uses `skip` or `only`", () => {
  const partial = tests.filter((path) => path.endsWith(".test.ts") && /\.(only|skip)\(/.test(codeOf(read(path))));
  assert.equal(partial, []);
});

test("every source file starts with a comment", () => {
  const uncommented = [...sources, ...filesUnder("bench", /\.ts$/), ...filesUnder("scripts", /\.mjs$/)].filter(
    (path) => !/^(#!.*\n)?\/[/*]/.test(read(path)),
  );
  assert.equal(uncommented, []);
});

test(`a file has at most ${linesMax} lines of code`, () => {
  checkSizes(
    programs.map((path) => [path, codeLines(read(path))]),
    linesMax,
  );
});

test(`a function has at most ${functionLinesMax} lines, without the functions inside it`, () => {
  const sizes = sources.flatMap((path) =>
    functionsOf(read(path)).map(({ name, lines }) => [`${path} ${name}`, lines] as const),
  );
  checkSizes(sizes, functionLinesMax);
});

test("the diagram in docs/ARCHITECTURE.md shows the channels of the topology", () => {
  const diagram = /```mermaid\n([\s\S]*?)```/.exec(read("docs/ARCHITECTURE.md"))?.[1] ?? "";
  const drawn = [...diagram.matchAll(/^\s*(\w+) --> (\w+(?: & \w+)*)\s*$/gm)].flatMap(([, from, to = ""]) =>
    to.split(" & ").map((receiver) => `${from} --> ${receiver}`),
  );
  assert.equal(drawn.sort(), channels.map(([from, to]) => `${from} --> ${to}`).sort());
});

test("no tracked file contains the address of a package registry or a path of a developer's machine", () => {
  const forbidden = [/registry\.[a-z]+(js)?\.(org|com)/, /\/(home|Users)\/\w+/, /(^|[\s"'`(=:])\/(root|work)\//m];
  const tracked = execFileSync("git", ["ls-files", "--cached", "--others", "--exclude-standard", "-z"], { cwd: root })
    .toString()
    .split("\0")
    .filter((path) => path !== "" && existsSync(join(root, path)));
  const strays = tracked.flatMap((path) => {
    const text = read(path);
    return forbidden.flatMap((pattern) => {
      const found = pattern.exec(text);
      return found === null ? [] : [`${path}: ${found[0]}`];
    });
  });
  assert.equal(strays, []);
});

test.run();
