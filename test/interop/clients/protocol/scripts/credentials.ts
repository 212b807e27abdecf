// Where a client finds its credentials, and when it reads them.

import assert from "node:assert/strict";
import { relative } from "node:path";
import { ServerCredentials } from "@grpc/grpc-js";
import { type Authority, newAuthority } from "../../../../support/certificates.ts";
import { badProfiles, goodProfiles, newProfile, plainProfile, tokenName } from "../../../../support/profiles.ts";
import type { ScriptedNode } from "../../../../support/scripted-node/node.ts";
import { noLeader } from "../../../../support/scripted-node/table.ts";
import type { ConnectFields } from "../../driver.ts";
import { expect } from "../../scenario.ts";
import { assertGranted, type Context, type Script } from "../script.ts";

/** Adds a node with a new authority. */
async function listenWithTls(node: ScriptedNode, { needsCertificate = false } = {}): Promise<Authority> {
  const authority = newAuthority(`authority ${node.endpoints.length}`);
  const { cert, key } = authority.issue({ ips: ["127.0.0.1"] });
  const pair = { cert_chain: Buffer.from(cert), private_key: Buffer.from(key) };
  await node.listen(ServerCredentials.createSsl(Buffer.from(authority.cert), [pair], needsCertificate));
  return authority;
}

/** Connects and closes. Returns the node of the session, and the token that it has received. */
async function visit({ connect, session, send }: Context, fields: ConnectFields): Promise<string> {
  await expect(connect({ endpoints: "", ...fields }));
  const { node, authorization } = await session();
  await expect(send({ op: "close" }));
  return `${node}: ${authorization}`;
}

export const credentialScripts: readonly Script[] = [
  {
    rule: "C13 a profile means the same, however it was saved",
    routes: 0,
    connect: null,
    limitMs: 120_000,
    run: async (context) => {
      const { profile, save } = newProfile();
      save("ca.pem", (await listenWithTls(context.node)).cert);
      save(tokenName, "first\n");
      for (const [name, content] of Object.entries(goodProfiles(context.node.endpoint, profile))) {
        save("lockmgr.env", content);
        await assert.doesNotReject(async () => {
          assert.equal(await visit(context, { profile: relative(".", profile) }), "n0: Bearer first");
        }, name);
      }
    },
  },
  {
    rule: "C13 a doubtful profile is refused with its cause, although the program has endpoints",
    connect: null,
    run: async ({ node, connect }) => {
      const { profile, save } = newProfile();
      const assertRefused = async (fields: ConnectFields, cause: RegExp) => {
        const { error, message = "" } = await connect(fields);
        assert.match(message, cause);
        assert.equal(error, "INVALID");
      };
      await assertRefused({ profile: "" }, /must be the path of a folder/);
      await assertRefused({ profile }, /cannot read .*lockmgr\.env/);
      for (const [content, cause] of badProfiles(node.endpoint)) {
        save("lockmgr.env", content);
        await assertRefused({ profile }, cause);
      }
      await assertRefused({ profile: save("lockmgr.env", plainProfile(node.endpoint)) }, /cannot read .*lockmgr\.env/);
      await assertRefused({ profile, isLazy: true }, /cannot read .*my profile/);
      save("lockmgr.env", `LOCKMGR_ENDPOINTS=locks.invalid:1\nLOCKMGR_TOKEN_FILE=${save("token", "first")}`);
      await assertRefused({ profile, endpoints: "", isLazy: true }, /without encryption/);
      assert.equal(node.dials.length, 0);
    },
  },
  {
    rule: "C13 each option of the program replaces that of the profile, and leaves the others",
    routes: 0,
    connect: null,
    run: async (context) => {
      const { node } = context;
      const { profile, save } = newProfile();
      const addNode = async (prefix: string) => {
        const authority = await listenWithTls(node, { needsCertificate: true });
        const { cert, key } = authority.issue({ name: "client" });
        const caFile = save(`${prefix}ca.pem`, authority.cert);
        return { caFile, certFile: save(`${prefix}cert`, cert), keyFile: save(`${prefix}key`, key) };
      };
      await addNode("");
      const own = { ...(await addNode("own-")), endpoints: String(node.endpoints[1]) };
      save("lockmgr.env", `${plainProfile(node.endpoint)}LOCKMGR_CERT=cert\nLOCKMGR_KEY=key`);
      assert.equal(await visit(context, { profile, token: "text" }), "n0: Bearer text");
      assert.equal(await visit(context, { profile, tokenFile: save("own", "file") }), "n0: Bearer file");
      save(tokenName, "first");
      assert.equal(await visit(context, { profile, ...own }), "n1: Bearer first");
    },
  },
  {
    rule: "C14 a client keeps its lock while the token and the CA of its profile are replaced",
    routes: 0,
    connect: null,
    run: async ({ node, connect, hold, session }) => {
      const { profile, save } = newProfile();
      const [former, next] = [(await listenWithTls(node)).cert, (await listenWithTls(node)).cert];
      save("lockmgr.env", plainProfile(node.endpoints.join()));
      save("ca.pem", former);
      save(tokenName, "first");
      await expect(connect({ profile, endpoints: "", followLeader: false }));
      const lock = await hold("a");
      const nodesWith = (token: string) =>
        node.streams.filter(({ authorization }) => authorization === `Bearer ${token}`).map((stream) => stream.node);
      const reconnect = async (authorities: string, token: string, isWelcome: (name: string) => boolean) => {
        const stream = await session();
        save("ca.pem", authorities);
        save(tokenName, token);
        node.on("hello", (hello) => hello.respond(isWelcome(hello.stream.node) ? undefined : noLeader));
        stream.end();
        assert.equal((await session()).authorization, `Bearer ${token}`);
        await expect(lock.state(), { held: true });
      };
      await reconnect(former + next, "second", (name) => name === "n1");
      await reconnect(former + next, "third", (name) => name === "n0");
      // The refusals make the client try both nodes.
      await reconnect(next, "fourth", () => nodesWith("fourth").length > 2);
      assert.deepEqual(new Set(nodesWith("fourth")), new Set(["n1"]));
      assertGranted(node, "a");
      await expect(lock.unlock());
    },
  },
];
