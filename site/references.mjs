// @ts-check
// Makes the API references from the comments of the client libraries, each with the usual tool of its language.

import { spawnSync } from "node:child_process";
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { run } from "../scripts/release/commands.ts";
import { built, makeOnce, site } from "./cache.mjs";
import { filesIn } from "./files.mjs";

const tools = [
  {
    // Without ensurepip, which Debian packages apart, Python creates no environment.
    probe: ["python3", "-c", "import ensurepip, sys; sys.exit(sys.version_info < (3, 15))"],
    remedy: "Python 3.15 or later with venv (on Debian: python3-venv)",
  },
  { probe: ["javadoc", "--version"], remedy: "a JDK 25 or later" },
  { probe: ["mvn", "--version"], remedy: "Maven (on Debian: maven)" },
];

/** Each opens on `start`, the page of its main function or class. */
const references = [
  {
    text: "TypeScript",
    start: "functions/lockmgr.connect.html",
    inputs: [...filesIn("src/client"), "site/package-lock.json"],
    make: typeDoc,
  },
  {
    text: "Python",
    start: "lockmgr.html",
    inputs: [...filesIn("clients/python/src"), "site/requirements.txt"],
    make: pdoc,
  },
  {
    text: "Java",
    start: "lockmgr/LockClient.html",
    inputs: [...filesIn("clients/java"), ...filesIn("proto")],
    make: javadoc,
  },
];

/** Adds them to the assets of the site. @type {(assets: string) => Promise<import("./manual.mjs").Entry[]>} */
export async function addReferences(assets) {
  const missing = tools.filter(({ probe: [program = "", ...args] }) => spawnSync(program, args).status !== 0);
  if (missing.length > 0) {
    const remedies = missing.map(({ remedy }) => `\n  install ${remedy}`).join("");
    throw new Error(`cannot make the API references:${remedies}\nor leave them out: npm run docs -- --no-api`);
  }
  const entries = [];
  for (const { text, start, inputs, make } of references) {
    const path = `api/${text.toLowerCase()}`;
    const folder = join(built, path);
    await makeOnce(folder, [...inputs, "site/references.mjs"], () => make(folder, inputs));
    cpSync(folder, join(assets, path), { recursive: true });
    entries.push({ text, link: `/${path}/${start}` });
  }
  return entries;
}

/** @type {(folder: string) => Promise<void>} */
async function typeDoc(folder) {
  const { Application } = await import("typedoc");
  const application = await Application.bootstrap({
    name: "lockmgr for TypeScript",
    entryPoints: ["index.ts", "guards/index.cts", "testing/index.cts"].map((file) => `src/client/${file}`),
    tsconfig: "src/client/tsconfig.json",
    readme: "none",
    // Otherwise the module lockmgr would be listed beside a folder of the same name.
    navigation: { includeFolders: false },
    disableSources: true,
    excludeExternals: true,
    // The compiler of the project has checked the sources.
    skipErrorChecking: true,
  });
  const project = await application.convert();
  if (project === undefined) throw new Error("TypeDoc could not read src/client");
  // A module has the name that a program imports.
  for (const module of project.children ?? []) module.name = `lockmgr/${module.name}`.replace("/index", "");
  await application.generateDocs(project, folder);
}

/** pdoc imports the client, so it needs its dependencies. @type {(folder: string) => Promise<void>} */
async function pdoc(folder) {
  const environment = join(built, "python");
  const python = join(environment, "bin", "python");
  await makeOnce(environment, [join(site, "requirements.txt"), "clients/python/pyproject.toml"], () => {
    run(["python3", "-m", "venv", environment]);
    run([python, "-m", "pip", "install", "--quiet", "-r", "site/requirements.txt", "-e", "clients/python"]);
  });
  // pdoc would list no module outside __all__, and hide what a class inherits from a private one, such as Lock.token.
  // It follows the order of __all__, so the main names move to the front.
  const program = `import lockmgr, pdoc.__main__
main = ["connect", "Client", "Lock", "connect_async", "AsyncClient", "AsyncLock"]
lockmgr.__all__ = list(dict.fromkeys([*main, *lockmgr.__all__, "guards", "metrics", "testing"]))
own = lambda cls: [member for member in cls.members.values() if member.taken_from[0].startswith("lockmgr")]
pdoc.doc.Class.own_members = property(own)
pdoc.__main__.cli()`;
  run([python, "-B", "-c", program, "--docformat=google", "--no-show-source", "--output-directory", folder, "lockmgr"]);
}

/** Maven works in a copy, so that it disturbs no other build. @type {(folder: string, inputs: string[]) => void} */
function javadoc(folder, inputs) {
  const copy = join(built, "java");
  rmSync(copy, { recursive: true, force: true });
  for (const path of inputs) cpSync(path, join(copy, path));
  const cwd = join(copy, "clients/java");
  const title = "lockmgr for Java";
  const options = [
    "--batch-mode",
    "--quiet",
    "-Prelease",
    `-Ddoctitle=${title}`,
    `-Dwindowtitle=${title}`,
    "-Dbottom=MIT License",
  ];
  run(["mvn", ...options, "javadoc:aggregate"], { cwd });
  renameSync(join(cwd, "target/reports/apidocs"), folder);
}
