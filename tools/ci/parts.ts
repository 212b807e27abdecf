// The parts of `.ci/run`, and what each depends on. A file that this table does not know is an input of every part.
//
// A path that ends with "/" stands for the files in that folder except its pages, and "*.md" stands for all pages.

export interface Part {
  readonly name: string;
  /** An `always` part ignores earlier results. A `nightly` one does too, and runs only on request. */
  readonly when: "always" | "changed" | "nightly";
  /** Plain `.ci/run` runs it. It needs only the toolchains: no root, no other server, and no build of a release. */
  readonly isRequired?: true;
  /** Shell commands. Each ends its output with "N passed, N failed", unless the part has no `tests`. */
  readonly commands: readonly string[];
  /** Its test code. These files are inputs, and so is all that they import from test/, bench/ and tools/. */
  readonly tests: readonly string[];
  /** What that code tests or reads. */
  readonly inputs: readonly string[];
  /** The programs of the machine that it runs, beside `commonTools`. */
  readonly tools: readonly Tool[];
  /** It tests timers, so it runs after the parts that compute. */
  readonly isTimed?: true;
  /** It tests what talks to nodes, so those run with THREADS=shared, which halves their work. */
  readonly hasLightNodes?: true;
}

/** The command that prints the version of each tool. */
export const versionCommands = {
  system: "uname -srm; cat /etc/os-release",
  node: "node --version; npm --version",
  git: "git --version",
  shells: "bash --version; zsh --version; fish --version; flock --version; make --version",
  terminal: "curl --version; jq --version; openssl version; grpcurl --version",
  go: "go version; cc --version",
  python: "python3 --version",
  java: "java -version; mvn --version",
  rust: "rustc --version; cargo clippy --version; cargo fmt --version",
  proxies: "nginx -v; haproxy -v; tinyproxy -v",
  stores: 'for p in redis-server pgbouncer postgres /usr/lib/postgresql/*/bin/postgres; do "$p" --version; done',
  chromium: "chromium --version",
  kubernetes:
    "helm version; kubectl version --client; kube-apiserver --version; promtool --version; systemd-analyze --version",
} as const;
export type Tool = keyof typeof versionCommands;
export const commonTools: readonly Tool[] = ["system", "node", "git"];

/** What the server and the SDK are both built from, and the tools of all tests. */
const shared = ["test/support/", "proto/", "src/system/", "src/transport/generated/"];
const server = [
  ...shared,
  ...["actors/", "config/", "host/", "openapi/", "storage/", "transport/", "check-node.cjs", "main.ts", "serve.ts"].map(
    (path) => `src/${path}`,
  ),
];
const sdk = [...shared, "src/client/"];
const commandLine = [...server, ...sdk, "src/cli/"];
const product = [...commandLine, "src/console/"];
/** What Python, Go and Java see of a node. The parts `typescript` and `together` test the rest of it with clients. */
const api = ["test/support/", "proto/", "src/transport/api/"];

const clients = {
  typescript: { sources: sdk, tools: [], pages: [] },
  python: {
    sources: ["proto/", "clients/python/"],
    tools: ["python"],
    pages: ["clients/python/README.md", "docs/use/PYTHON.md", "examples/python-web/README.md"],
  },
  go: {
    sources: ["proto/", "clients/go/"],
    tools: ["go"],
    pages: [
      ...["clients/go/README.md", "docs/use/GO.md", "examples/go-patterns/README.md"],
      ...["docs/use/migration/ETCD.md", "docs/use/migration/CONSUL.md"],
    ],
  },
  java: {
    sources: ["proto/", "clients/java/"],
    tools: ["java"],
    pages: ["clients/java/README.md", "docs/use/JAVA.md", "examples/java-patterns/README.md"],
  },
} as const;
const allClients = Object.values(clients).flatMap(({ sources }) => sources);

const check = (name: string, command: string, inputs: readonly string[] = []): Part => ({
  name,
  when: "always",
  isRequired: true,
  commands: [command],
  tests: [],
  inputs,
  tools: [],
});

/** The medium and long tests of the required tier: those that best protect mutual exclusion and durability. */
const requiredTests = {
  simulator: [
    ...["contracts/", "queues/", "mutants/stories.long.test.ts"],
    ...["seeds", "scenarios"].map((name) => `${name}.medium.test.ts`),
  ].map((path) => `test/model/sim/${path}`),
  "lock-table": ["deduplication", "invariants", "slices"].map(
    (name) => `test/server/actors/lock/${name}.medium.test.ts`,
  ),
  storage: ["backup", "data-directory", "snapshot", "storage", "write-ahead-log"].map(
    (name) => `test/server/storage/${name}.medium.test.ts`,
  ),
  failures: ["test/cluster/failures/"],
  "released-data": ["test/released/data/directories.medium.test.ts"],
};

const required = (part: Part): Part => ({ ...part, isRequired: true });

const requiredSuite = (name: keyof typeof requiredTests, inputs: readonly string[]): Part => ({
  name,
  when: "changed",
  isRequired: true,
  commands: [`npm test -- --medium --long ${requiredTests[name].join(" ")}`],
  tests: requiredTests[name],
  inputs,
  tools: [],
});

/** A thread that other tests starve of CPU time looks hung, so this file has a timed part of its own. */
const hungThreadTest = "test/cluster/operations/hung-thread.long.test.ts";

/** The other medium and long tests in a folder of test/, or in one file. */
function suite(name: string, path: string, inputs: readonly string[], tools: readonly Tool[] = []): Part {
  const exceptions = [...Object.values(requiredTests).flat(), hungThreadTest]
    .filter((test) => test.startsWith(`test/${path}`))
    .map((test) => ` --except=${test}`);
  const commands = [`npm test -- --medium --long test/${path}${exceptions.join("")}`];
  return { name, when: "changed", commands, tests: [`test/${path}`], inputs, tools };
}

const folder = (name: string, inputs: readonly string[], tools: readonly Tool[] = []): Part =>
  suite(name, `${name}/`, inputs, tools);

/** `runs` are the arguments of `npm run interop`. */
const interop = (
  name: string,
  runs: readonly string[],
  { tests, inputs, tools }: Pick<Part, "tests" | "inputs" | "tools">,
): Part => ({
  name,
  when: "changed",
  commands: runs.map((run) => `npm run interop -- ${run}`),
  tests,
  inputs: ["test/interop/main.ts", ...inputs],
  tools,
});

const withLightNodes = (part: Part): Part => ({ ...part, hasLightNodes: true });

/**
 * The slow tests of the programs in some pages. The nightly tier runs them for changes of the product, so only those
 * pages and the test code are inputs.
 */
const programsOf = (
  name: string,
  pages: readonly string[],
  tests: readonly string[],
  tools: readonly Tool[],
  runs: readonly string[] = [],
): Part => {
  const files = tests.filter((path) => path.endsWith(".nightly.test.ts"));
  return {
    name: `${name}-programs`,
    when: "changed",
    commands: [...runs.map((run) => `npm run interop -- ${run}`), `npm test -- --nightly ${files.join(" ")}`],
    tests,
    inputs: pages,
    tools,
  };
};

const examplePages = (...names: string[]): string[] => names.map((name) => `examples/${name}/README.md`);
const guides = (...names: readonly string[]): string[] => names.map((name) => `docs/use/${name}.md`);

const night = (name: string, commands: readonly string[]): Part => ({
  name,
  when: "nightly",
  commands,
  tests: ["test/"],
  inputs: [],
  tools: [],
});

/**
 * The scenarios of every client use the SDK to watch the service. It is an input only of its own part, which runs the
 * same scenarios.
 */
function partsOf(language: keyof typeof clients): Part[] {
  const { sources, tools, pages } = clients[language];
  const tests = ["test/interop/clients/"];
  const hasOwnChecks = language !== "typescript";
  const node = hasOwnChecks ? api : server;
  const withNodes = hasOwnChecks ? [...api, ...sources] : commandLine;
  const parts = [
    interop(language, [language, `proxies ${language}`, `guards ${language}`], {
      tests: [...tests, "test/interop/proxies/", "test/interop/guards/"],
      inputs: [
        ...withNodes,
        "deploy/proxies/",
        "docs/internals/PROTOCOL.md",
        "docs/use/FENCING.md",
        "examples/fencing/README.md",
        "examples/",
      ],
      tools: [...tools, "proxies", "stores"],
    }),
    {
      ...interop(`${language}-networks`, [`networks ${language}:`], {
        tests,
        inputs: [...node, ...sources],
        tools: [...tools, "proxies"],
      }),
      isTimed: true as const,
    },
    // Its node is scripted.
    {
      ...interop(`${language}-protocol`, [`protocol ${language}:`], {
        tests,
        inputs: ["test/support/", ...sources],
        tools,
      }),
      isTimed: true as const,
    },
    interop(`${language}-released`, [`released ${language}`], {
      tests: ["test/released/programs/"],
      inputs: [...withNodes, "test/interop/spring/", "test/interop/guards/", "examples/"],
      tools: [...tools, "stores"],
    }),
  ];
  if (!hasOwnChecks) return parts;
  return [
    ...parts,
    interop(`${language}-pages`, [`pages ${language}`], {
      tests,
      inputs: [...withNodes, ...pages, "docs/use/TESTING.md"],
      tools,
    }),
  ];
}

const lintOf = (language: "python" | "go" | "java"): Part =>
  required(
    interop(`${language}-lint`, [`lint ${language}`], {
      tests: ["test/interop/clients/"],
      inputs: [
        ...["test/support/", ...clients[language].sources, "examples/", "bench/", "packages/wheel/"],
        ...["test/interop/guards/", "test/interop/spring/shop/", "test/cluster/operations/log_reader.py"],
        "test/released/large/crowd.go",
      ],
      tools: clients[language].tools,
    }),
  );

const seeds = (count: number, mode: string) => `npm run sim -- --seeds ${count} --from 3000 --mode ${mode}`;

/** The parts start in this order. Slow ones come early, so that none runs alone at the end. */
export const parts: readonly Part[] = [
  check("lint", "biome check --error-on-warnings .", [
    "biome.json",
    ".editorconfig",
    ".github/",
    "*.md",
    "site/",
    "test/interop/site/",
  ]),
  check("types", "tsc -b && tsc -p scripts", ["bench/"]),
  check("proto", "buf lint"),
  check("generated", "bash .ci/generated", ["buf.gen.yaml", "sql/", "tools/stubs.ts"]),
  { ...check("audit", "bash .ci/audit"), tests: [".ci/audit"] },
  { ...check("test", "npm test"), tests: ["test/tooling/", "test/packages/"] },
  ...(["java", "go", "python"] as const).map(lintOf),
  requiredSuite("released-data", [...commandLine, "test/released/data/fixtures/"]),
  requiredSuite("simulator", [...server, ...sdk]),
  requiredSuite("lock-table", server),
  requiredSuite("storage", [...server, "src/cli/"]),
  requiredSuite("failures", commandLine),
  required(
    interop("together", ["together"], {
      tests: ["test/interop/clients/"],
      inputs: [...server, ...allClients],
      tools: ["python", "go", "java"],
    }),
  ),

  ...(["java", "python", "typescript", "go"] as const).flatMap(partsOf).map(withLightNodes),
  folder("cluster", commandLine, ["python"]),
  {
    name: "hung-threads",
    when: "changed",
    commands: [`npm test -- --medium --long ${hungThreadTest}`],
    tests: [hungThreadTest],
    inputs: commandLine,
    tools: [],
    isTimed: true,
  },
  withLightNodes(folder("cli", [...commandLine, "examples/cron.sh"], ["shells", "terminal", "python"])),
  folder("server", [...server, "src/cli/"]),
  folder("model", [...server, ...sdk]),
  withLightNodes(folder("sdk", [...commandLine, "docs/operate/MONITORING.md"])),
  folder("tooling", [...sdk, "tools/stubs.ts"]),
  folder("released", [...commandLine, "tools/migrate/"]),
  suite(
    "server-package",
    "packages/server.long.test.ts",
    [
      ...product,
      ...clients.python.sources,
      ...["packages/", "packages/lockmgr-server/README.md", "deploy/systemd/", ".github/workflows/release.yml"],
    ],
    ["python"],
  ),
  suite("sdk-package", "packages/client.long.test.ts", [
    ...commandLine,
    ...[
      "packages/",
      "packages/lockmgr/README.md",
      "docs/use/SDK.md",
      "examples/node-web/README.md",
      "docs/use/TESTING.md",
    ],
  ]),
  suite("old-node", "packages/old-node.long.test.ts", [...commandLine, "packages/"]),
  suite("versions", "packages/versions.long.test.ts", [...product, ...allClients, "packages/", "helm/", "*.md"]),
  folder("docs", [...product, "*.md", "examples/", "test/server/actors/"], ["shells", "terminal", "go", "proxies"]),
  folder(
    "deploy",
    [
      ...commandLine,
      "deploy/",
      "docs/operate/DEPLOYMENT.md",
      "docs/operate/RUNBOOK.md",
      "Dockerfile",
      "docker-compose.yml",
      "docker-compose-cluster.yml",
      "helm/",
    ],
    ["terminal"],
  ),
  {
    ...folder(
      "deploy",
      [...commandLine, "deploy/", "helm/", "docs/operate/UPGRADING.md", "docs/operate/MONITORING.md"],
      ["kubernetes", "python", "go"],
    ),
    name: "charts",
    commands: ["npm run charts"],
  },
  withLightNodes(
    interop("spring", ["spring"], {
      tests: ["test/interop/spring/"],
      inputs: [
        ...api,
        ...clients.java.sources,
        "sql/",
        "docs/operate/MONITORING.md",
        ...guides("SPRING", "JAVA"),
        ...examplePages("spring"),
      ],
      tools: ["java", "stores"],
    }),
  ),
  withLightNodes(
    interop("queues", ["queues"], {
      tests: ["test/interop/queues/"],
      inputs: [...commandLine, ...clients.python.sources, "examples/", "docs/use/RECIPES.md"],
      tools: ["python", "stores"],
    }),
  ),
  withLightNodes(
    interop("fencing", ["fencing"], {
      tests: ["test/interop/fencing/"],
      inputs: [
        ...commandLine,
        "docs/use/FENCING.md",
        "examples/fencing/README.md",
        "examples/",
        "clients/python/pyproject.toml",
        "clients/python/requirements-dev.txt",
      ],
      tools: ["python", "go", "java", "stores"],
    }),
  ),
  interop("console", ["console"], { tests: ["test/interop/console/"], inputs: product, tools: ["chromium"] }),
  interop("drills", ["drills"], {
    tests: ["test/interop/console/"],
    inputs: [...product, ...allClients],
    tools: ["python", "go", "java", "chromium"],
  }),
  {
    ...interop("periodic-job", ["periodic-job"], {
      tests: ["test/interop/clients/"],
      inputs: [...commandLine, ...allClients, "examples/", ...examplePages("periodic-job")],
      tools: ["python", "go", "java"],
    }),
    isTimed: true,
  },
  {
    ...interop("partitions", ["partitions"], {
      tests: ["test/interop/partitions/"],
      inputs: [...commandLine, ...allClients, "examples/", "docs/use/PARTITIONS.md"],
      tools: ["python", "go", "java"],
    }),
    isTimed: true,
  },
  {
    ...interop("plain-grpc", ["plain-grpc"], {
      tests: ["test/interop/plain-grpc/"],
      inputs: [...server, "examples/plain-grpc/"],
      tools: ["rust"],
    }),
    isTimed: true,
  },
  interop("foreign", ["stubs", "proxies foreign", "proxies init"], {
    tests: ["test/interop/foreign/", "test/interop/proxies/"],
    inputs: [...product, "deploy/proxies/", "docs/operate/DEPLOYMENT.md"],
    tools: ["python", "go", "proxies", "terminal", "chromium"],
  }),
  interop("node", ["node"], { tests: ["test/interop/node/"], inputs: commandLine, tools: [] }),
  programsOf(
    "fencing",
    [
      ...guides("FENCING", "TESTING", "SDK", "PYTHON", "GO"),
      "sql/",
      "examples/",
      ...examplePages("fencing", "testing"),
    ],
    ["test/interop/fencing/", "test/interop/fencing/applications.nightly.test.ts"],
    ["python", "go", "java", "stores"],
    ["fencing all", "migrations"],
  ),
  programsOf(
    "framework",
    [...guides("SDK", "GO", "JAVA"), ...examplePages("node-web", "python-web", "testing")],
    [
      "test/interop/frameworks/",
      "test/packages/development.nightly.test.ts",
      "test/interop/clients/gradle.nightly.test.ts",
    ],
    ["python", "go", "java"],
    ["frameworks", "spring shutdown"],
  ),
  programsOf("reboot", guides("CLI"), ["test/cli/reboot.nightly.test.ts"], []),
  programsOf(
    "pipeline",
    [...guides("PIPELINES"), ...examplePages("pipelines")],
    ["test/docs/pipelines.nightly.test.ts"],
    [],
  ),
  programsOf(
    "workflow",
    [...guides("TESTING"), ...examplePages("testing")],
    ["test/docs/ci-job.nightly.test.ts"],
    ["python", "go", "java"],
  ),
  programsOf(
    "first-change",
    ["docs/internals/FIRST-CHANGE.md"],
    ["test/docs/first-change.nightly.test.ts"],
    ["python", "go"],
  ),
  programsOf("install", ["README.md"], ["test/packages/installing.nightly.test.ts"], []),

  night(
    "releases",
    [
      "npm test -- --medium --long test/released/ mixed-cluster",
      "npm run interop -- released",
      "npm run interop -- released-examples",
      "npm run interop -- pages",
      "npm run interop -- proxies init",
      "npm run charts",
    ].map((command) => `RELEASES=all ${command}`),
  ),
  // Its programs have the default timeouts, so no other test may take their CPU time.
  night("large-programs", ["npm test -- --nightly released/large/"]),
  night("searches", [
    "npm run explore -- --quiet --max-states 100000",
    "npm run sim -- --seeds 30 --from 2000",
    ...["regions", "liveness", "queues", "members", "restores", "sdk", "tickets"].map((mode) => seeds(10, mode)),
    seeds(60, "wipes"),
  ]),
  night("soak", [
    // These two run alone, because a thread that other tests starve of CPU time looks hung.
    "npm test -- --nightly mass-expiry",
    "npm test -- --nightly ordinary-day",
    "npm test -- --nightly --except=mass-expiry --except=ordinary-day --except=released/large/",
    "npm run interop -- schemathesis",
    "npm run interop -- guards",
  ]),
  night("libraries", [
    "npm run interop -- fencing all",
    "npm run interop -- migrations",
    "npm run interop -- frameworks",
    "npm run interop -- spring all",
  ]),
  night("mutants", ["npm run mutants", "npm run interop -- bugs"]),
  night("site", ["npm run interop -- site"]),
  night("containers", ["npm run containers"]),
];
