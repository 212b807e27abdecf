// Tests a node against its OpenAPI document. Schemathesis sends valid and invalid requests, and reports every
// response that the document does not describe. `schemathesis.toml` contains its settings.

import { join } from "node:path";
import { patienceMs } from "../../support/patience.ts";
import type { Report } from "../../support/report.ts";
import { root, run } from "../../support/run.ts";
import type { Toolchain } from "../../support/toolchains.ts";

const rule = "the responses of the node match its OpenAPI document";
const config = join(root, "test", "interop", "foreign", "schemathesis.toml");

/** `http` is the address of a node, for example "http://127.0.0.1:8080". */
export async function runSchemathesis(report: Report, { command, reason }: Toolchain, http: string): Promise<void> {
  if (command === null) return report.skip(rule, reason);
  const [program = "", ...args] = command;
  const { code, output } = await run(program, [...args, "--config-file", config, "run", `${http}/openapi.json`], {
    withinMs: 15 * patienceMs,
  });
  if (code === 0) report.pass(rule);
  else report.fail(rule, `exit code ${code}\n${output}`);
}
