// When a process cannot adopt the descendants of its command. Each case has its own process, because the change lasts.

import { execFileSync } from "node:child_process";
import { createRequire } from "node:module";
import { constants } from "node:os";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { needing } from "../support/needs.ts";

const test = suite("cli/subreaper");

/** The reason why a new process does not become a subreaper, or "none". */
function obstacle(wrapper: readonly string[], preparation = ""): string {
  const script = `${preparation}
    import("${new URL("../../src/cli/run/subreaper.js", import.meta.url)}").then(({ becomeSubreaper }) => {
      const result = becomeSubreaper();
      console.log(typeof result === "string" ? result : "none");
    });`;
  const [program = "", ...args] = [...wrapper, process.execPath, "-e", script];
  return execFileSync(program, args, { encoding: "utf8" }).trim();
}

needing("namespaces as root", test)("process 1 of a container is no subreaper, but its child is", () => {
  const container = ["unshare", "--pid", "--fork", "--mount-proc"];
  assert.is(obstacle(container), "lockmgr is process 1");
  assert.is(obstacle([...container, "sh", "-c", '"$@"; true', "sh"]), "none");
});

needing("/proc", test)("a kernel without subreapers is reported with its error", () => {
  // Such a kernel does not know the option, so the real one gets an option that it does not know.
  const oldKernel = `
    const koffi = require(${JSON.stringify(createRequire(import.meta.url).resolve("koffi"))});
    const libc = koffi.load(null);
    const func = (prototype) => {
      const call = libc.func(prototype);
      return prototype.includes("prctl") ? (_option, ...rest) => call(-1, ...rest) : call;
    };
    koffi.load = () => ({ func });`;
  assert.is(obstacle([], oldKernel), `prctl failed with errno ${constants.errno.EINVAL}`);
});

test.run();
