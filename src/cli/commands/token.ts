// `lockmgr token`: creates the tokens with which clients prove who they are. The access file of the nodes contains only
// their hashes. Works without the service.

import { createHash, randomBytes } from "node:crypto";
import { buffer } from "node:stream/consumers";
import type { Command } from "commander";
import { textFrom } from "../../system/text-files.ts";
import { type Call, setAction } from "../command.ts";
import { usageError } from "../exit.ts";

export const addTokenCommand = (program: Command): void =>
  void setAction(
    program
      .command("token")
      .description("create an access token, and its hash for the nodes' ACCESS_FILE")
      .option("--hash", "read an access token from standard input, and print only its hash"),
    token,
  );

/** The prefix lets people and scanners for secrets recognize a token. */
export const newToken = (): string => `lockmgr_${randomBytes(32).toString("base64url")}`;

export const hashOf = (secret: string): string => `sha256:${createHash("sha256").update(secret).digest("hex")}`;

async function token({ options, output }: Call): Promise<undefined> {
  if (options.hash === true) {
    const given = textFrom(await buffer(process.stdin)).trim();
    if (!/^[!-~]+$/.test(given)) throw usageError("standard input must contain one token of ASCII characters");
    const hash = hashOf(given);
    output.either({ hash }, () => output.line(hash));
    return;
  }
  const created = newToken();
  const hash = hashOf(created);
  output.either({ token: created, hash }, () => {
    output.line(`token ${created}`);
    output.line(`hash ${hash}`);
  });
}
