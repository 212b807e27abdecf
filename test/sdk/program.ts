// Test programs that use the compiled SDK in a separate process.

import { type ChildProcess, spawn } from "node:child_process";
import { createInterface } from "node:readline";

export interface Program {
  readonly child: ChildProcess;
  /** Resolves with the next line of its output. */
  readonly next: () => Promise<string>;
  /** Ends its `blockUntilResumed()`. */
  readonly resume: () => void;
}

/**
 * Runs `body` as a program, and kills it afterwards. It has `client`, `print(value…)`, and `blockUntilResumed()`, which
 * blocks its event loop until the test calls `resume`.
 */
export async function withProgram(
  { endpoints, options, body }: { endpoints: string | readonly string[]; options: object; body: string },
  use: (program: Program) => Promise<void>,
): Promise<void> {
  const sdk = new URL("../../src/client/index.js", import.meta.url).href;
  const source = `
    import { readSync } from "node:fs";
    import { connect } from ${JSON.stringify(sdk)};
    const print = (...values) => process.stdout.write(values.join(" ") + "\\n");
    const blockUntilResumed = () => readSync(0, Buffer.alloc(1));
    const client = await connect(${JSON.stringify(endpoints)}, ${JSON.stringify(options)});
    ${body}
    await client.close();`;
  const child = spawn(process.execPath, ["--input-type=module", "-e", source], { stdio: ["pipe", "pipe", "inherit"] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const next = async () => String((await lines.next()).value);
  try {
    await use({ child, next, resume: () => void child.stdin.write(".") });
  } finally {
    child.kill("SIGKILL");
  }
}
