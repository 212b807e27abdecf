// Reads a profile for the command line and the SDK: the folder with the endpoints and the credentials of a client. The
// clients in other languages follow the same rule (PROTOCOL.md, C13).

import { readEnvFile } from "./env-file.ts";

const profileVariables = [
  "LOCKMGR_ENDPOINTS",
  "LOCKMGR_CA",
  "LOCKMGR_CERT",
  "LOCKMGR_KEY",
  "LOCKMGR_TOKEN_FILE",
] as const;

/** Paths are absolute. An empty value counts as not set. */
export type Profile = Partial<Record<(typeof profileVariables)[number], string>> & { LOCKMGR_ENDPOINTS: string };

/** Throws the first problem. `env` only gives the home directory. */
export function readProfile(folder: string, env: NodeJS.ProcessEnv, errorOf: (problem: string) => Error): Profile {
  const names: readonly string[] = profileVariables;
  const { values, problems } = readEnvFile(folder, {
    env,
    isPath: (name) => name !== "LOCKMGR_ENDPOINTS" && names.includes(name),
    problemOf: (name) => (names.includes(name) ? null : `a profile can only set ${names.join(", ")}`),
  });
  if (problems[0] !== undefined) throw errorOf(problems[0]);
  if (!values.LOCKMGR_ENDPOINTS) throw errorOf(`the profile ${folder} does not set LOCKMGR_ENDPOINTS`);
  return values as Profile;
}
