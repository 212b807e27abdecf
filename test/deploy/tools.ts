// Provides the real programs and resource definitions that the checks of the deployment use. Nothing is compiled:
// micromamba installs pinned builds from conda-forge into the cache. Without micromamba, the programs must be on the
// PATH. Only promtool comes from Debian.

import { createHash } from "node:crypto";
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { basename, delimiter, dirname, join } from "node:path";
import { cacheDirectory } from "../../tools/releases.ts";
import { aptOptions, runFetching } from "../support/fetching.ts";
import { Missing } from "../support/needs.ts";
import type { Report } from "../support/report.ts";
import { isInstalled, run } from "../support/run.ts";

/** The package of each program in conda-forge. */
const packages = {
  helm: "kubernetes-helm=4.2.0",
  kubectl: "kubernetes-client=1.34.3",
  "kube-apiserver": "kubernetes-server=1.34.3",
  "kube-controller-manager": "kubernetes-server=1.34.3",
  "kube-scheduler": "kubernetes-server=1.34.3",
  etcd: "etcd=3.4.16",
  prometheus: "prometheus=2.34.0",
  "docker-compose": "docker-compose=5.5.1",
} as const;

/** The Go modules that contain the definitions of the custom resources in the charts. */
const definitions = {
  "istio.io/api@v1.32.2": "kubernetes/customresourcedefinitions.gen.yaml",
  "github.com/prometheus-operator/prometheus-operator@v0.96.0":
    "example/prometheus-operator-crd/monitoring.coreos.com_servicemonitors.yaml",
  "github.com/cert-manager/cert-manager@v1.22.0": "deploy/crds/cert-manager.io_certificates.yaml",
} as const;

/** Puts the programs on the PATH of this process. */
export async function usePrograms(...programs: readonly (keyof typeof packages)[]): Promise<void> {
  const wanted = [...new Set(programs.map((program) => packages[program]))].sort();
  const folder = folderFor("programs", wanted);
  if (!existsSync(folder) && !isInstalled("micromamba")) {
    if (programs.every(isInstalled)) return;
    throw new Missing("micromamba");
  }
  await fillOnce(folder, async (draft) => {
    console.log(`installing ${wanted.join(", ")} in ${folder}`);
    const channel = ["--override-channels", "--channel", "conda-forge"];
    await download("micromamba", ["create", "--yes", "--quiet", "--prefix", draft, ...channel, ...wanted]);
  });
  process.env.PATH = `${join(folder, "bin")}${delimiter}${process.env.PATH}`;
}

/**
 * Puts promtool on the PATH of this process. The Prometheus of conda-forge lacks it. Debian's package is only unpacked,
 * because its installation would start a server.
 */
export async function usePromtool(): Promise<void> {
  if (isInstalled("promtool")) return;
  const folder = folderFor("promtool", ["debian"]);
  await fillOnce(folder, async (draft) => {
    if (!isInstalled("apt-get")) throw new Missing("promtool");
    mkdirSync(draft);
    if (process.getuid?.() === 0) await download("apt-get", [...aptOptions, "update"]);
    // Later releases of Debian have a separate package.
    const isSeparate = (await run("apt-cache", ["show", "promtool"])).stdout.includes("Package: promtool");
    await download("apt-get", [...aptOptions, "download", isSeparate ? "promtool" : "prometheus"], draft);
    const [archive = ""] = readdirSync(draft);
    await download("dpkg-deb", ["--extract", archive, "."], draft);
    rmSync(join(draft, archive));
  });
  process.env.PATH = `${join(folder, "usr", "bin")}${delimiter}${process.env.PATH}`;
}

/** Returns a folder with the definitions of the custom resources. */
export async function definitionsFolder(): Promise<string> {
  const folder = folderFor("definitions", Object.entries(definitions).flat());
  await fillOnce(folder, async (draft) => {
    if (!isInstalled("go")) throw new Missing("go");
    mkdirSync(draft);
    for (const [module, file] of Object.entries(definitions)) {
      const { Dir } = JSON.parse(await download("go", ["mod", "download", "-json", module])) as { Dir: string };
      copyFileSync(join(Dir, file), join(draft, basename(file)));
    }
  });
  return folder;
}

/** Runs checks that need tools. If one is missing they are skipped. */
export async function withTools(report: Report, rule: string, checks: () => Promise<void>): Promise<void> {
  try {
    await checks();
  } catch (error) {
    if (error instanceof Missing) report.skip(rule, error.need);
    else report.fail(rule, (error as Error).message);
  }
}

/** Other versions get another folder, so checkouts of different commits can share the cache. */
function folderFor(name: string, versions: readonly string[]): string {
  const digest = createHash("sha256").update(versions.join()).digest("hex");
  return join(cacheDirectory, "deploy", `${name}-${digest.slice(0, 12)}`);
}

/** `fill` creates a draft of the folder, so an interrupted download leaves no incomplete one. */
async function fillOnce(folder: string, fill: (draft: string) => Promise<void>): Promise<void> {
  if (existsSync(folder)) return;
  mkdirSync(dirname(folder), { recursive: true });
  const scratch = mkdtempSync(`${folder}-`);
  try {
    await fill(join(scratch, "draft"));
    renameSync(join(scratch, "draft"), folder);
  } catch (error) {
    // Another process may have finished first.
    if (!existsSync(folder)) throw error;
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

async function download(program: string, args: readonly string[], cwd = cacheDirectory): Promise<string> {
  const { code, output, stdout } = await runFetching(program, args, { cwd });
  if (code !== 0) throw new Error(`${program} ${args.join(" ")}\n${output}`);
  return stdout;
}
