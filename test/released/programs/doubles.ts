// Test doubles of every interface that a release lets users implement in Go and Java. They are written from the
// declarations of the release, so none can be forgotten, and they compile only while no required member is added.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { quickStart } from "../../interop/clients/java-build.ts";
import { run } from "../../support/run.ts";

const filesIn = (folder: string): string[] => readdirSync(folder, { recursive: true, encoding: "utf8" });

/** One program for each file of the module that has such interfaces. An unexported method rules out a double. */
export function goDoubles(module: string): string[] {
  const files = filesIn(module).filter((file) => file.endsWith(".go") && !/_test\.go$|\binternal\//.test(file));
  return files.flatMap((file) => {
    const source = readFileSync(join(module, file), "utf8").replace(/^\s*\/\/.*$/gm, "");
    const doubles = [...source.matchAll(/^type ([A-Z]\w*) interface \{\n(.*?)^\}/gms)]
      .filter(([, , methods = ""]) => !/^\t[a-z]\w*\(/m.test(methods))
      .map(([, name, methods]) => `type double${name} interface {\n${methods}}\nvar _ ${name} = double${name}(nil)\n`)
      .join("");
    if (doubles === "") return [];
    const imports = [...source.matchAll(/^\t(?:(\w+) )?"(?:.*\/)?(\w+)"$/gm)]
      .filter(([, alias, name]) => doubles.includes(`${alias ?? name}.`))
      .map(([line]) => line);
    return `package doubles\nimport (\n. "${join("lockmgr", dirname(file))}"\n${imports.join("\n")}\n)\n${doubles}`;
  });
}

export interface JavaType {
  readonly name: string;
  readonly declaration: string;
  readonly isSealed: boolean;
  /** The public and protected ones. */
  readonly members: readonly string[];
}

/** The public types of the modules in `folder`, except the internal ones and those that Protobuf generates. */
export async function javaTypes(folder: string): Promise<JavaType[]> {
  const files = filesIn(folder).filter((file) =>
    /^[\w-]+\/target\/classes\/lockmgr\/(?!internal\/|v1\/).*\.class$/.test(file),
  );
  const flags = quickStart.map((flag) => `-J${flag}`);
  const { code, output, stdout } = await run("javap", [...flags, "-protected", ...files], { cwd: folder });
  assert.equal(code, 0, output);
  // javap does not show `sealed`. The class file of such a type has this attribute (JVMS §4.7.31).
  const sealed = files
    .filter((file) => readFileSync(join(folder, file)).includes("PermittedSubclasses"))
    .map((file) => file.replace(/^.*?\/classes\/|\.class$/g, "").replace(/[$/]/g, "."));
  const types = stdout.replace(/[$/]/g, ".").matchAll(/^(public .*?(?:class|interface) ([\w.]+).*) \{\n((?: .*\n)*)/gm);
  return [...types].map(([, declaration = "", name = "", members = ""]) => ({
    name,
    declaration,
    isSealed: sealed.includes(name),
    members: members.match(/\w.*(?=;)/g) ?? [],
  }));
}

/** One class for each interface that is no annotation and not sealed, with all its abstract methods. */
export function javaDoubles(types: readonly JavaType[]): string[] {
  const interfaces = types.filter(
    ({ declaration }) => declaration.startsWith("public interface ") && !declaration.endsWith(".Annotation"),
  );
  const implementable = interfaces.filter(({ isSealed }) => !isSealed);
  const methodsOf = ({ declaration, members }: JavaType): string[] => [
    ...members.filter((member) => member.startsWith("public abstract ")),
    ...interfaces.filter(({ name }) => new RegExp(`(extends |,) ?${name}(,|$)`).test(declaration)).flatMap(methodsOf),
  ];
  return implementable.map((type, index) => {
    const parameters = /interface [\w.]+(<.*?>)( extends|$)/.exec(type.declaration)?.[1] ?? "";
    const implemented = type.name + parameters.replace(/ extends [\w.]+/g, "");
    const methods = [...new Set(methodsOf(type))].map(
      (method) => `@Override ${withParameterNames(method.replace("abstract ", ""))} { throw new Error(); }`,
    );
    return `class Double${index}${parameters} implements ${implemented} {\n${methods.join("\n")}\n}\n`;
  });
}

/** javap shows only the types of parameters. A comma between angle brackets ends none. */
const withParameterNames = (method: string): string =>
  method.replace(/(?<=\(.+)[,)](?<!\).+)/g, (end, offset: number) => {
    const before = method.slice(0, offset);
    return before.split("<").length === before.split(">").length ? ` p${offset}${end}` : end;
  });
