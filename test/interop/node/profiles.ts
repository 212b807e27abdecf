// A runtime connects with a profile of IP addresses, and accepts only a certificate for the host that it was given.
// Node.js, Bun and Deno each have their own implementation of TLS.

import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createServer } from "node:tls";
import * as assert from "uvu/assert";
import { newAuthority } from "../../support/certificates.ts";
import { at } from "../../support/nodes/cluster.ts";
import {
  kill,
  launch,
  planSites,
  removeDirectory,
  temporaryDirectory,
  untilReady,
} from "../../support/nodes/node-process.ts";
import { protect } from "../../support/protection.ts";
import { despiteStalls } from "../../support/stalls.ts";

/** Runs a program in this directory, and returns its output. */
export type RunProgram = (directory: string, source: string) => Promise<string>;

const token = "a-secret";
const otherHost = "the certificate of the server is for another host";

/** Only without `connectTimeoutMs` does a refused certificate end `connect` at once. */
const program = (profile: string): string => `
  const { connect } = await import(${JSON.stringify(import.meta.resolve("lockmgr"))});
  const client = await connect([], { profile: "${profile}", ttlMs: 300_000 }).catch(({ message }) => console.log(message));
  await client?.withLock("a", () => console.log("holds the lock"));
  await client?.close();
`;

export async function checkProfiles(runProgram: RunProgram): Promise<void> {
  const directory = temporaryDirectory();
  const protection = protect(directory, token);
  const nodeCa = readFileSync(String(protection.token.LOCKMGR_CA), "utf8");
  const site = at(await planSites(1, directory), 0);
  const node = launch(site, { env: protection.node });

  const authority = newAuthority("other");
  let hasReceived = false;
  const impostor = createServer({ ...authority.issue({ dns: ["localhost"] }), ALPNProtocols: ["h2"] }, (socket) =>
    socket.on("error", () => undefined).once("data", () => (hasReceived = true)),
  );
  try {
    await Promise.all([untilReady(node), once(impostor.listen(0, "127.0.0.1"), "listening")]);
    const { port } = impostor.address() as AddressInfo;
    const cases = {
      address: [`127.0.0.1:${site.grpcPort}`, nodeCa, "holds the lock"],
      "name-not-in-certificate": [`localhost:${site.grpcPort}`, nodeCa, otherHost],
      "certificate-for-localhost": [`127.0.0.1:${port}`, authority.cert, otherHost],
      "other-authority": [`127.0.0.1:${site.grpcPort}`, authority.cert, /not signed by a trusted|self signed/],
    } as const;
    for (const [name, [endpoint, ca, expected]] of Object.entries(cases)) {
      const settings = `LOCKMGR_ENDPOINTS=${endpoint}\nLOCKMGR_CA=ca.pem\nLOCKMGR_TOKEN_FILE=token\n`;
      mkdirSync(join(directory, name));
      for (const [file, text] of Object.entries({ "lockmgr.env": settings, "ca.pem": ca, token })) {
        writeFileSync(join(directory, name, file), text, { mode: 0o600 });
      }
      await despiteStalls(name, async () => {
        const output = await runProgram(directory, program(name));
        assert.match(output, expected, `${name}: expected ${expected}, but got: ${output}`);
      });
    }
    assert.not.ok(hasReceived, "the client has sent data to a server with the certificate of another host");
  } finally {
    impostor.close();
    await kill(node);
    removeDirectory(directory);
  }
}
