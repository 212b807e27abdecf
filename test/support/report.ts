// Prints which rules passed, failed or were skipped, and counts them.

import { type Need, skipLine } from "../../tools/ci/needs.ts";
import { Missing } from "./needs.ts";
import { noteRepeat, repeatCount } from "./stalls.ts";

export interface Report {
  readonly pass: (rule: string) => void;
  readonly fail: (rule: string, why: string) => void;
  /** Reports a rule that this machine cannot check. */
  readonly skip: (rule: string, need: Need) => void;
  /** Runs `check`; an error is a failure, and `Missing` a skip. */
  readonly rule: (name: string, check: () => Promise<void> | void) => Promise<void>;
  /** Reports the lines "ok RULE" and "FAIL RULE: why" of a program, and a failure if it ended early. */
  readonly program: (name: string, ended: { readonly code: number | null; readonly output: string }) => void;
  readonly failures: () => number;
  readonly sum: () => string;
}

export function newReport(): Report {
  let passed = 0;
  let failed = 0;
  let skipped = 0;
  const report: Report = {
    pass: (rule) => {
      passed += 1;
      console.log(`ok    ${rule}`);
    },
    fail: (rule, why) => {
      failed += 1;
      console.log(`FAIL  ${rule}\n      ${why.trimEnd().split("\n").join("\n      ")}`);
    },
    skip: (rule, need) => {
      skipped += 1;
      console.log(skipLine(need, rule));
    },
    rule: async (name, check) => {
      try {
        await check();
        report.pass(name);
      } catch (error) {
        if (error instanceof Missing) report.skip(name, error.need);
        else report.fail(name, error instanceof Error ? error.message : String(error));
      }
    },
    program: (name, { code, output }) => {
      const rest: string[] = [];
      const [passedBefore, failedBefore] = [passed, failed];
      for (const line of output.split("\n")) {
        if (line.startsWith("again ")) noteRepeat(line);
        // A rule begins with the name of its program and a colon.
        const [, verdict, rule = "", why = ""] = /^(ok|FAIL) (\w+: [^:]*)(?:: (.*))?$/.exec(line) ?? [];
        if (verdict === "ok") report.pass(rule);
        else if (verdict === "FAIL") report.fail(rule, `${name}: ${why}`);
        else if (line.startsWith("FAIL ")) report.fail(name, line);
        else rest.push(line);
      }
      if (failed === failedBefore && (code !== 0 || passed === passedBefore)) {
        report.fail(`${name} runs completely`, `exit code ${code}\n${rest.join("\n")}`);
      }
    },
    failures: () => failed,
    sum: () => `repeats after a stall: ${repeatCount()}\n${passed} passed, ${failed} failed, ${skipped} skipped`,
  };
  return report;
}
