// The wheel `lockmgr-server`: its platform tag. server.long.test.ts installs it.

import { join } from "node:path";
import { pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { root } from "../support/run.ts";
import { suite } from "../support/suite.ts";

const test = suite("packages/wheel");

const { platformTag } = await import(pathToFileURL(join(root, "scripts/release/wheel-platform.ts")).href);
const elf = (...versions: string[]) => Buffer.from(["\x7fELF", ...versions, ""].join("\0"));
/** A header, an unrelated load command, and LC_BUILD_VERSION. */
const machO = (major: number, minor: number) =>
  Buffer.from(
    Uint32Array.of(0xfeedfacf, 0, 0, 0, 2, 32, 0, 0, 1, 8, 0x32, 24, 1, (major << 16) | (minor << 8), 0, 0).buffer,
  );

for (const [tag, platform, arch, files] of [
  ["manylinux_2_28_x86_64", "linux", "x64", [elf("GLIBC_2.9", "GLIBC_2.28"), Buffer.from("text\0GLIBC_2.39")]],
  ["manylinux_2_34_aarch64", "linux", "arm64", [elf("GLIBC_2.28"), elf("GLIBC_2.33")]],
  ["manylinux_2_35_x86_64", "linux", "x64", [elf("GLIBC_2.17", "GLIBCXX_3.4.30")]],
  ["linux_x86_64", "linux", "x64", [elf("GLIBC_2.99")]],
  ["linux_aarch64", "linux", "arm64", [elf("GLIBC_2.0")]],
  ["macosx_13_0_x86_64", "darwin", "x64", [machO(10, 15), machO(11, 0)]],
  ["macosx_14_0_arm64", "darwin", "arm64", [machO(11, 0), machO(13, 5)]],
] as const) {
  test(`the most demanding binary decides the tag: ${tag}`, () =>
    assert.is(platformTag(files, { platform, arch }), tag));
}

test.run();
