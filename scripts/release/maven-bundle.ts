// Builds the Java artifacts under their public group, as the archive that Maven Central accepts. It publishes nothing.
// See https://central.sonatype.org/publish/requirements.

import { createHash } from "node:crypto";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "../setup.ts";
import { run } from "./commands.ts";
import { copyOf, homepageOf } from "./repository.ts";
import { version } from "./versions.ts";

/** The published folders of clients/java. Their artifacts are `lockmgr-FOLDER`. */
const modules = ["client", "junit", "shedlock", "spring-boot-starter", "spring-integration"];

export function checkGroup(group: string): void {
  if (!/^[a-z0-9][\w-]*(\.[\w-]+)+$/.test(group)) {
    throw new Error(`invalid --maven-group: ${group} (expected a reversed domain name, such as io.github.example)`);
  }
}

/** The path of an artifact in a Maven repository, without a classifier and an extension. */
export const pathOf = (group: string, artifact: string) =>
  [...group.split("."), artifact, version, `${artifact}-${version}`].join("/");

/** The part of the parent POM that tells from which commit it was built. */
export const sourceTag = (commit: string) => `<tag>${commit}</tag>`;

/** Returns the path of the archive. */
export function buildBundle({ commit, group, address }: Record<"commit" | "group" | "address", string>): string {
  const { folder, edit } = copyOf(commit);
  edit("clients/java/*pom.xml", (pom) => pom.replace(/(?<=<groupId>)lockmgr(?=<)/g, group));
  edit("clients/java/pom.xml", (pom) => withAddress(pom, address, commit));
  const java = join(folder, "clients", "java");
  const only = ["--projects", modules.join(), "--also-make"];
  run(["mvn", "--batch-mode", "--quiet", "-Prelease", "-Dmaven.test.skip", ...only, "package"], { cwd: java });

  const contents = join(folder, "bundle");
  const add = (source: string, path: string) => addSigned(source, join(contents, path));
  add(join(java, "pom.xml"), `${pathOf(group, "lockmgr-parent")}.pom`);
  cpSync(join(folder, "LICENSE"), join(folder, "META-INF", "LICENSE"));
  for (const module of modules) {
    const path = pathOf(group, `lockmgr-${module}`);
    add(join(java, module, "pom.xml"), `${path}.pom`);
    for (const end of [".jar", "-sources.jar", "-javadoc.jar"]) {
      const jar = join(java, module, "target", `lockmgr-${module}-${version}${end}`);
      run(["jar", "--update", "--file", jar, "META-INF/LICENSE"], { cwd: folder });
      add(jar, `${path}${end}`);
    }
  }
  const bundle = join(root, "dist", `lockmgr-${version}-maven.zip`);
  mkdirSync(dirname(bundle), { recursive: true });
  run(["jar", "--create", "--no-manifest", "--file", bundle, "."], { cwd: contents });
  return bundle;
}

/** The attributes keep Maven from appending the name of a module to the addresses that the module inherits. */
function withAddress(pom: string, address: string, commit: string): string {
  const url = homepageOf(address);
  const unchanged = (...names: string[]) => names.map((name) => `child.${name}.inherit.append.path="false"`).join(" ");
  const elements = `
  <url>${url}</url>
  <scm ${unchanged("scm.url", "scm.connection", "scm.developerConnection")}>
    <url>${url}</url>
    <connection>scm:git:${address}</connection>
    <developerConnection>scm:git:${address}</developerConnection>
    ${sourceTag(commit)}
  </scm>
  <developers>
    <developer>
      <name>lockmgr contributors</name>
      <url>${url}</url>
    </developer>
  </developers>
`;
  return pom.replace(/<project\b/, `$& ${unchanged("project.url")}`).replace("</project>", `${elements}$&`);
}

/** Copies a file, and writes its signature and its checksums beside it. */
function addSigned(source: string, target: string): void {
  cpSync(source, target);
  run(["gpg", "--quiet", "--armor", "--detach-sign", target]);
  for (const algorithm of ["md5", "sha1", "sha256", "sha512"]) {
    writeFileSync(`${target}.${algorithm}`, createHash(algorithm).update(readFileSync(target)).digest("hex"));
  }
}
