// Tokens and certificates on the command line: `lockmgr token`, and how every kind of call proves who it is.

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Server, ServerCredentials, type ServerUnaryCall, type ServiceError, status } from "@grpc/grpc-js";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { ClusterServiceService } from "../../src/transport/generated/lockmgr/v1/cluster.ts";
import { LockServiceService } from "../../src/transport/generated/lockmgr/v1/lock.ts";
import { LockServiceService as StatusService } from "../../src/transport/generated/lowkey/v1/lock.ts";
import { newAuthority, writeCertificates } from "../support/certificates.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { withNode } from "../support/scripted-node/node.ts";
import { unauthenticated } from "../support/scripted-node/table.ts";
import { despiteStalls } from "../support/stalls.ts";
import { command, startCommand } from "./commands.ts";

const test = suite("cli/security");

const folder = temporaryDirectory();
const authority = newAuthority();
const files = writeCertificates(join(folder, "client"), authority.issue({ name: "me" }), authority);
const ca = files.ca as string;
const tokenFile = join(folder, "token");
writeFileSync(tokenFile, "secret\n");

/** The `authorization` of each call. */
const authorizations: string[] = [];
let server: Server;
let endpoint = "";

/** Rejects every call. */
test.before(async () => {
  server = new Server();
  const rejectStream = (call: Pick<ServerUnaryCall<unknown, unknown>, "metadata" | "emit">) => {
    authorizations.push(call.metadata.get("authorization").join());
    call.emit("error", { code: status.UNAUTHENTICATED, details: "unknown token" });
  };
  const reject = (call: ServerUnaryCall<unknown, unknown>, done: (error: Partial<ServiceError>) => void) => {
    authorizations.push(call.metadata.get("authorization").join());
    done({ code: status.UNAUTHENTICATED, details: "unknown token" });
  };
  const { session, backUp } = LockServiceService;
  server.addService({ session, backUp }, { session: rejectStream, backUp: rejectStream });
  server.addService({ listMembers: ClusterServiceService.listMembers }, { listMembers: reject });
  server.addService({ getStatus: StatusService.getStatus }, { getStatus: reject });
  const { cert, key } = authority.issue({ ips: ["127.0.0.1"] });
  const pair = { private_key: Buffer.from(key), cert_chain: Buffer.from(cert) };
  const credentials = ServerCredentials.createSsl(Buffer.from(authority.cert), [pair], true);
  endpoint = await new Promise((resolve, reject) =>
    server.bindAsync("127.0.0.1:0", credentials, (error, port) =>
      error === null ? resolve(`127.0.0.1:${port}`) : reject(error),
    ),
  );
});
test.after(() => server.forceShutdown());

const backup = join(folder, "backup");
const options = ["--ca", ca, "--cert", files.cert, "--key", files.key, "--token-file", tokenFile];
const variables = { LOCKMGR_CA: ca, LOCKMGR_CERT: files.cert, LOCKMGR_KEY: files.key };

for (const words of ["check a", "run a -- true", "status", "member list", `snapshot save ${backup}`]) {
  test(`"lockmgr ${words.replace(folder, "")}" sends the certificate and the token, and exits with 77 if they are rejected`, async () => {
    authorizations.length = 0;
    const [name = "", ...args] = words.split(" ");
    const ends = await Promise.all([
      command([name, "--endpoints", endpoint, ...options, ...args], { LOCKMGR_TOKEN: "other" }),
      command([name, "--endpoints", endpoint, ...args], { ...variables, LOCKMGR_TOKEN_FILE: tokenFile }),
      command([name, "--endpoints", endpoint, ...args], { ...variables, LOCKMGR_TOKEN: "secret" }),
    ]);
    for (const { code, stderr } of ends) {
      assert.is(stderr, "lockmgr: unknown token; check --token-file or LOCKMGR_TOKEN, or the certificate in --cert\n");
      assert.is(code, 77);
    }
    assert.ok(authorizations.length >= 3);
    assert.equal([...new Set(authorizations)], ["Bearer secret"]);
    assert.is(existsSync(backup), false);
  });
}

test("problems with files and tokens exit with 64, and name the option", async () => {
  for (const [args, env, message] of [
    [["--ca", join(folder, "none")], {}, /^lockmgr: cannot read --ca: .*none/],
    [["--cert", files.cert], {}, /^lockmgr: --cert needs a private key/],
    [
      [],
      { LOCKMGR_TOKEN: "a", LOCKMGR_TOKEN_FILE: tokenFile },
      /^lockmgr: set either LOCKMGR_TOKEN or LOCKMGR_TOKEN_FILE/,
    ],
    [
      ["--endpoints", "node:1"],
      { LOCKMGR_TOKEN: "a" },
      /^lockmgr: a token must not be sent to node:1 without encryption/,
    ],
  ] as const) {
    for (const words of [["check", "a"], ["status"], ["member", "list"], ["snapshot", "save", backup]]) {
      const { code, stderr } = await command([...words, ...args], env);
      assert.match(stderr, message);
      assert.is(code, 64);
    }
  }
});

test("run says that it has lost its lock because its token was revoked", () =>
  despiteStalls("the token is rejected before the lease ends", async () => {
    await withNode(async (node) => {
      const words = ["run", "a", "--ttl", "3s", "--grace", "0", "--", "sh", "-c", "echo started; exec sleep 600"];
      const run = startCommand(words, { LOCKMGR_ENDPOINTS: node.endpoint, LOCKMGR_TOKEN: "revoked" });
      await until("the command runs", () => run.stdout() !== "" || !run.isRunning());
      node.on("hello", ({ respond }) => respond(unauthenticated));
      node.endStreams();
      const { code, stderr } = await run.ended;
      assert.match(stderr, "; the service no longer accepts the token or the certificate: ");
      assert.is(code, 20);
    });
  }));

const program = fileURLToPath(new URL("../../src/cli/main.js", import.meta.url));
const hashOf = (text: string) => `sha256:${createHash("sha256").update(text).digest("hex")}`;

test("lockmgr token creates a new token each time, and prints its hash", async () => {
  const created = await command(["token"]);
  const [, token = "", hash] = /^token (lockmgr_[\w-]{43})\nhash (sha256:[0-9a-f]{64})\n$/.exec(created.stdout) ?? [];
  assert.is(hash, hashOf(token));
  const next = JSON.parse((await command(["token", "--json"])).stdout) as { token: string; hash: string };
  assert.is(next.hash, hashOf(next.token));
  assert.is.not(next.token, token);
});

test("lockmgr token --hash prints the hash of the token on standard input", () => {
  const hash = (input: string, ...args: string[]) => {
    const ended = spawnSync(process.execPath, [program, "token", "--hash", ...args], { input, encoding: "utf8" });
    return [ended.status, ended.stdout];
  };
  assert.equal(hash("secret\n"), [0, `${hashOf("secret")}\n`]);
  assert.equal(hash("secret", "--json"), [0, `${JSON.stringify({ hash: hashOf("secret") })}\n`]);
  for (const invalid of ["", "\n", "a b", "a\nb"]) assert.equal(hash(invalid), [64, ""]);
});

test.run();
