// A running node applies the tests of `--check` to changed certificates.

import { deepEqual, equal, match } from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { pino } from "pino";
import { defaultAuthorities } from "../../../../src/system/authorities.ts";
import { clientSettingNames, openCertificates } from "../../../../src/transport/security/certificates.ts";
import { caDigestOf, certificateDigestOf } from "../../../../src/transport/security/digests.ts";
import { type Authority, type Certificate, newAuthority, writeCertificates } from "../../../support/certificates.ts";
import { temporaryDirectory } from "../../../support/nodes/node-process.ts";
import { suite } from "../../../support/suite.ts";
import { type Environment, settingsOf } from "../../config/builders.ts";

const test = suite("transport/security: fitness");

const [old, next, ofClients] = [newAuthority("old"), newAuthority("next"), newAuthority("clients")];
const dns = ["a.pods.example"];
const [first, renewed, ofNext] = [old.issue({ dns }), old.issue({ dns }), next.issue({ dns })];
const ofOtherNode = old.issue({ dns: ["b.pods.example"] });
const cluster = { NODE_ID: "a", RAFT_PEERS: "a:a.pods.example:9091,b:b.pods.example:9091" };
const alone = { REGION_ADDRESS: "a.pods.example:9091", CREATE_CLUSTER: "false" };

/** The files of TLS_CERT and TLS_CA, then the certificate in use if it is another one, and the problem in the log. */
type Step = readonly [offered: Certificate, trusted: Authority[], outcome?: { keeps?: Certificate; problem: RegExp }];

async function follow(env: Environment, [start, ...steps]: readonly [Step, ...Step[]]): Promise<void> {
  const directory = temporaryDirectory();
  const files = writeCertificates(directory, start[0], ...start[1]);
  const settings = settingsOf([], { TLS_CERT: files.cert, TLS_KEY: files.key, TLS_CA: String(files.ca), ...env });
  let reason = "";
  const write = (line: string): void => {
    reason = JSON.parse(line).reason;
  };
  const { check, inspect, options } = openCertificates(files, clientSettingNames, pino({ level: "error" }, { write }), {
    settings,
    revoked: () => new Set(["gone"]),
  });
  for (const [index, [offered, trusted, outcome]] of steps.entries()) {
    writeCertificates(directory, offered, ...trusted);
    await check();
    await check();
    const { cert } = outcome?.keeps ?? offered;
    const { tlsCertificateDigest, tlsCaDigest, tlsReloadFailed } = inspect();
    deepEqual(
      [index, tlsCertificateDigest, tlsCaDigest, tlsReloadFailed],
      [index, certificateDigestOf(cert, ""), caDigestOf(trusted.map((ca) => ca.cert).join(""), ""), outcome ? 1 : 0],
    );
    equal(new X509Certificate(String(options().cert)).fingerprint256, new X509Certificate(cert).fingerprint256);
    if (outcome) match(reason, outcome.problem);
  }
}

test("the former certificate stays if the new one fails a test", async () => {
  const early = old.issue({ dns, validFrom: new Date(Date.now() + 600_000) });
  await follow(cluster, [
    [first, [old]],
    [ofOtherNode, [old], { keeps: first, problem: /must be valid for a.pods.example.*former certificate stays/ }],
    [ofNext, [old], { keeps: first, problem: /as a server, it is not trusted/ }],
    [old.issue({ dns, isServerOnly: true }), [old], { keeps: first, problem: /as a client, it is not trusted/ }],
    [early, [old], { keeps: first, problem: /is not valid before/ }],
    [first, [old]],
    [renewed, [old]],
  ]);
});

test("a revoked certificate is not adopted, unless only clients see it", async () => {
  const [revoked, numbered] = [old.issue({ dns, name: "gone" }), old.issue({ dns, name: "gone~2" })];
  const problem = /the certificate of gone is revoked.*renew-certificates.*former certificate stays/;
  for (const env of [cluster, {}])
    await follow(env, [
      [first, [old]],
      [revoked, [old, next], { keeps: first, problem }],
      [numbered, [old]],
    ]);
  const { cert, key } = writeCertificates(temporaryDirectory(), first, old);
  await follow({ ...cluster, PEER_TLS_CERT: cert, PEER_TLS_KEY: key }, [
    [first, [old]],
    [revoked, [old]],
  ]);
});

test("a CA and a key load in either order, and so do the three steps of replace-ca", () =>
  follow(cluster, [
    [first, [old]],
    [ofNext, [old], { keeps: first, problem: /not trusted/ }],
    [ofNext, [next]],
    [ofNext, [old], { problem: /not trusted.*in use nevertheless/ }],
    [first, [old]],
    [first, [old, next]],
    [ofNext, [next, old]],
    [ofNext, [next]],
  ]));

test("the old CA is distrusted even if the node's key is from it, or its new certificate is wrong", () =>
  follow(cluster, [
    [first, [old, next]],
    [first, [next], { problem: /not trusted/ }],
    [next.issue({ dns: ["b.pods.example"] }), [ofClients, next], { keeps: first, problem: /must be valid for/ }],
    [ofNext, [next]],
  ]));

test("with separate CAs, the certificate is tested against that of the nodes", async () => {
  const ca = join(temporaryDirectory(), "nodes.pem");
  writeFileSync(ca, old.cert);
  await follow({ ...cluster, PEER_TLS_CA: ca }, [
    [first, [ofClients]],
    [renewed, [ofClients]],
    [ofClients.issue({ dns }), [ofClients], { keeps: renewed, problem: /not trusted by .*nodes.pem/ }],
  ]);
});

test("a certificate for clients alone can have any host and CA", async () => {
  const ofPublic = next.issue({ dns: ["locks.example"], isServerOnly: true });
  const { cert, key } = writeCertificates(temporaryDirectory(), first, old);
  for (const env of [{}, { ...cluster, PEER_TLS_CERT: cert, PEER_TLS_KEY: key }])
    await follow(env, [
      [first, [old]],
      [ofPublic, [old]],
    ]);
});

test("a node that names no others takes a certificate that the system trusts", async () => {
  const ofSystem = newAuthority("system");
  const ofPublic = ofSystem.issue({ dns: ["locks.example"], isServerOnly: true });
  defaultAuthorities().push(ofSystem.cert);
  try {
    await follow(alone, [
      [first, [old]],
      [ofNext, [old], { keeps: first, problem: /not trusted/ }],
      [ofPublic, [old]],
    ]);
    await follow(cluster, [
      [first, [old]],
      [ofPublic, [old], { keeps: first, problem: /must be valid for/ }],
    ]);
  } finally {
    defaultAuthorities().pop();
  }
});

test("a wildcard from an intermediate CA loads, and so does a certificate for a new address", async () => {
  const moved = old.issue({ dns: [...dns, "new.example"] });
  await follow(cluster, [
    [first, [old]],
    [old.intermediate("issuer").issue({ dns: ["*.pods.example"] }), [old]],
    [moved, [old]],
  ]);
  await follow({ ...cluster, REGION_ADDRESS: "new.example:9091" }, [
    [moved, [old]],
    [old.issue({ dns: ["new.example"] }), [old]],
  ]);
});

test("a node that serves although it fails one test is held only to the others", () =>
  follow(cluster, [
    [first, [next]],
    [renewed, [next]],
    [ofOtherNode, [next], { keeps: renewed, problem: /must be valid for/ }],
    [first, [next]],
  ]));

test.run();
