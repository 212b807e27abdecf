// `go get` needs the address of the repository as the module path, and programs that use a checkout need `lockmgr`. So
// the public path is in a commit of its own, which follows the release and is on no branch.

import { join } from "node:path";
import { outputOf, run } from "./commands.ts";
import { copyOf } from "./repository.ts";

export const goModules = ["clients/go", "clients/go/otellockmgr"];

/** See https://go.dev/ref/mod#vcs-find and https://go.dev/ref/mod#major-version-suffixes. */
export function modulePath(address: string, version: string): string {
  // Go rejects `.git` for the hosts that it knows. With it, other hosts need no page for `go get`.
  const repository = address.slice("https://".length).replace(/^((?:github\.com|bitbucket\.org)\/.*)\.git$/, "$1");
  const major = Number.parseInt(version, 10);
  return `${repository}/clients/go${major < 2 ? "" : `/v${major}`}`;
}

/** Compiles the modules under this path, and returns their commit. The same arguments always give the same commit. */
export function commitModule(commit: string, path: string): string {
  const { folder, git, edit } = copyOf(commit);
  edit("clients/go/go.mod", (text) => text.replace(/(?<=^module )lockmgr$/m, path));
  const { version } = JSON.parse(git("show", `${commit}:package.json`));
  edit("clients/go/otellockmgr/go.mod", (text) =>
    text
      .replace("module lockmgr/otellockmgr", `module ${path.replace(/(?=(?:\/v\d+)?$)/, "/otellockmgr")}`)
      .replace("\tlockmgr v0.0.0", `\t${path} v${version}`)
      .replace("replace lockmgr ", `replace ${path} `),
  );
  edit("clients/go/buf.gen.yaml", (text) => text.replace(/(?<=value: |module=)lockmgr\b/g, path));
  // Only imports change. The descriptors in the stubs also have the path, but behind its length, and nothing uses it.
  edit("clients/go/*.go", (text) =>
    text.replace(/^import (\(.*?^\)|[^\n]*)/gms, (imports) => imports.replace(/(?<=")lockmgr(?=["/])/g, path)),
  );
  for (const module of goModules) run(["go", "vet", "-trimpath", "./..."], { cwd: join(folder, module) });
  git("add", "--update");

  const [NAME, EMAIL, DATE] = git("show", "--no-show-signature", "-s", "--format=%cn%n%ce%n%cI", commit).split("\n");
  const identity = Object.entries({ NAME, EMAIL, DATE }).flatMap(([key, value]) => [
    [`GIT_AUTHOR_${key}`, value],
    [`GIT_COMMITTER_${key}`, value],
  ]);
  const message = `release: set the module path to ${path}`;
  return outputOf(["git", "commit-tree", "--no-gpg-sign", "-p", commit, "-m", message, git("write-tree")], {
    env: { ...process.env, ...Object.fromEntries(identity) },
  });
}
