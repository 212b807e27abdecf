// Go programs that use the client of a clone, fetched with the real `go get` or through `replace`.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { must } from "./projects.ts";

/** git is told to find this address in the clone. */
export const repository = "https://git.example.test/team/lockmgr.git";

/** Runs a program after the command `install`. It prints the version of the client, and a message of its stubs. */
async function printedAfter(install: string, path: string, env: Readonly<Record<string, string>>): Promise<string> {
  const project = temporaryDirectory();
  writeFileSync(
    join(project, "main.go"),
    `package main
    import ("fmt"; "${path}"; pb "${path}/generated/lockmgrv1")
    func main() { fmt.Println(lockmgr.Version, (&pb.AcquireRequest{}).ProtoReflect().Descriptor().FullName()) }`,
  );
  return must(project, `go mod init example && ${install} && go run -mod=mod -trimpath .`, env);
}

/** Takes the dependencies from the module cache of this machine, and writes only to a new one. */
async function offline(clone: string): Promise<Record<string, string>> {
  const cache = await must(join(clone, "clients", "go"), "go mod download && go env GOMODCACHE");
  return {
    GOPROXY: `file://${cache}/cache/download`,
    GONOPROXY: repository.slice("https://".length),
    GOSUMDB: "off",
    GOMODCACHE: temporaryDirectory(),
    GOFLAGS: "-modcacherw -buildvcs=false",
    GIT_ALLOW_PROTOCOL: "file:https",
    GIT_CONFIG_COUNT: "1",
    GIT_CONFIG_KEY_0: `url.file://${clone}/.insteadOf`,
    GIT_CONFIG_VALUE_0: repository.replace(/\.git$/, ""),
  };
}

export const printedAfterGoGet = async (clone: string, path: string): Promise<string> =>
  printedAfter(`go get ${path}@latest`, path, await offline(clone));

export const printedAfterReplace = async (clone: string): Promise<string> =>
  printedAfter(
    `go mod edit -require=lockmgr@v0.1.0 -replace=lockmgr="${clone}/clients/go"`,
    "lockmgr",
    await offline(clone),
  );
