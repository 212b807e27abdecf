// Derives the platform tag of a wheel from its binaries: the oldest system on which all of them load. The system that
// runs the build may be much newer than that.

const architectures: Record<string, Record<string, string>> = {
  linux: { x64: "x86_64", arm64: "aarch64" },
  darwin: { x64: "x86_64", arm64: "arm64" },
};

/** The newest GLIBCXX_3.4.N that each manylinux_2_N guarantees, as in the policies of auditwheel. */
const manylinux = [
  { glibc: 28, glibcxx: 24 },
  { glibc: 31, glibcxx: 28 },
  { glibc: 34, glibcxx: 29 },
  { glibc: 35, glibcxx: 30 },
  { glibc: 39, glibcxx: 33 },
];

/** `files` are the contents of all files in the wheel. */
export function platformTag(
  files: readonly Buffer[],
  { platform, arch }: { platform: string; arch: string } = process,
): string {
  const architecture = architectures[platform]?.[arch];
  if (!architecture) throw new Error(`no wheel for ${platform}-${arch} (expected linux or darwin, on x64 or arm64)`);
  const withMagic = (magic: string) => files.filter((file) => file.toString("hex", 0, 4) === magic);
  return `${platform === "linux" ? linuxTag(withMagic("7f454c46")) : macosTag(withMagic("cffaedfe"))}_${architecture}`;
}

function linuxTag(binaries: readonly Buffer[]): string {
  const texts = binaries.map((binary) => binary.toString("latin1"));
  const newest = (pattern: RegExp) =>
    Math.max(...texts.flatMap((text) => [...text.matchAll(pattern)].map(([, n]) => Number(n))));
  const [glibc, glibcxx] = [newest(/\0GLIBC_2\.(\d+)/g), newest(/\0GLIBCXX_3\.4\.(\d+)/g)];
  const policy = manylinux.find((it) => it.glibc >= glibc && it.glibcxx >= glibcxx);
  // The plain tag promises nothing about other machines. Binaries for musl name at most GLIBC_2.0, from libgcc.
  return policy && glibc > 0 ? `manylinux_2_${policy.glibc}` : "linux";
}

/** Installers accept only tags of major versions, so 13.5 becomes 14. The launcher's `readlink -f` needs 12.3. */
const macosTag = (binaries: readonly Buffer[]) =>
  `macosx_${Math.max(13, ...binaries.map((it) => Math.ceil(oldestMacos(it) / 2 ** 16)))}_0`;

/** Reads the load commands of <mach-o/loader.h>. The major version is in the upper 16 bits of the result. */
function oldestMacos(binary: Buffer): number {
  const [buildVersion, versionMinMacosx, headerBytes] = [0x32, 0x24, 32];
  for (let at = headerBytes; at < headerBytes + binary.readUInt32LE(20); at += binary.readUInt32LE(at + 4)) {
    if (binary.readUInt32LE(at) === buildVersion) return binary.readUInt32LE(at + 12);
    if (binary.readUInt32LE(at) === versionMinMacosx) return binary.readUInt32LE(at + 8);
  }
  throw new Error("cannot tag the wheel: a binary names no minimum version of macOS");
}
