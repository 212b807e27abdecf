// Reads a profile for the command line and the SDK: the folder with the endpoints and the credentials of a client. The
// clients in other languages follow the same rule (PROTOCOL.md, C13). An error never has the text of a line, which may
// be a secret.

import { resolve } from "node:path";
import { readText } from "./text-files.ts";

const profileVariables = [
  "LOCKMGR_ENDPOINTS",
  "LOCKMGR_CA",
  "LOCKMGR_CERT",
  "LOCKMGR_KEY",
  "LOCKMGR_TOKEN_FILE",
] as const;

const variable = /\$[A-Z_{(]|[/\\](\$[a-z]|%\w+%([/\\]|$))/;

/** Paths are absolute. An empty value counts as not set. */
export type Profile = Partial<Record<(typeof profileVariables)[number], string>> & { LOCKMGR_ENDPOINTS: string };

/** Throws the first problem. */
export function readProfile(folder: string, errorOf: (problem: string) => Error): Profile {
  const file = resolve(folder, "lockmgr.env");
  let text: string;
  try {
    text = readText(file);
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw errorOf(`cannot read ${file} (${code}); name the folder that contains lockmgr.env`);
  }
  const values: Record<string, string> = {};
  for (const [index, line] of text.split(/\r\n?|\n/).entries()) {
    if (/^\s*(#|$)/.test(line)) continue;
    const [, name = "", quoted, bare = ""] = /^(\w+)=(?:"([^"]*)"|([^"]*?))(?:[ \t]+#.*)?$/.exec(line.trim()) ?? [];
    const value = quoted ?? bare;
    const problem = /^\s*export\s/.test(line)
      ? "remove export, because no shell reads a profile"
      : problemOf(name, value);
    if (problem !== null) throw errorOf(`${file}, line ${index + 1}: ${problem}`);
    values[name] = name === "LOCKMGR_ENDPOINTS" || value === "" ? value : resolve(folder, value);
  }
  if (!values.LOCKMGR_ENDPOINTS) throw errorOf(`the profile ${folder} does not set LOCKMGR_ENDPOINTS`);
  return values as Profile;
}

function problemOf(name: string, value: string): string | null {
  if (name === "") return 'expected NAME=value or NAME="value", or a comment that begins with #';
  if (!profileVariables.some((known) => known === name)) return `a profile can only set ${profileVariables.join(", ")}`;
  if (value.includes("\ufffd")) return "not UTF-8; save the file in that encoding";
  if (/^[\s'`\u201c\u2018~$%]/.test(value))
    return "the value begins with a space, a quote, ~ or a variable; write it plainly and in full";
  if (variable.test(value)) return "the value contains a variable; write the path in full, or relative to the profile";
  return null;
}
