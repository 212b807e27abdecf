// Until when certificates are trusted, and for which hosts they are valid.

import { X509Certificate } from "node:crypto";
import { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { type Chain, certificateNames, isValidFor, trustedUntil } from "../../../../src/transport/security/trust.ts";
import { newAuthority } from "../../../support/certificates.ts";

const test = suite("transport/security trust");

const chain = (...certificates: readonly string[]): Chain =>
  certificates
    .flatMap((pem) => pem.match(/-----BEGIN[^-]+-----[^-]+-----END[^-]+-----/g) ?? [])
    .map((pem) => new X509Certificate(pem));

const root = newAuthority("root");
const namesake = newAuthority("root");
const below = root.intermediate("below");
const validTo = new Date("2100-01-01T00:00:00Z");
const direct = root.issue({ name: "direct", validTo }).cert;
const indirect = below.issue({
  name: "indirect",
  dns: ["a.example", "*.b.example"],
  ips: ["10.0.0.1", "::1"],
  validTo,
}).cert;

test("a certificate is trusted as long as every certificate up to a trusted authority is valid", () => {
  const [ofRoot] = chain(root.cert);
  const [ofBelow] = chain(below.cert);
  const until = (certificate?: X509Certificate): number => Date.parse(certificate?.validTo ?? "");
  const cases: [string, number, Chain, Chain | null][] = [
    ["signed by an authority that expires earlier", until(ofRoot), chain(direct), chain(root.cert)],
    ["any authority that Node.js trusts", validTo.getTime(), chain(direct), null],
    ["through an intermediate authority", until(ofRoot), chain(indirect), chain(namesake.cert, root.cert)],
    ["the intermediate authority itself is trusted", until(ofBelow), chain(indirect).slice(0, 1), chain(below.cert)],
    ["a missing intermediate authority", 0, chain(indirect).slice(0, 1), chain(root.cert)],
    ["another authority with the same name", 0, chain(direct, root.cert), chain(namesake.cert)],
    ["no certificate", 0, [], chain(root.cert)],
  ];
  for (const [name, expected, certificates, authorities] of cases)
    assert.is(trustedUntil(certificates, authorities), expected, name);
});

test("the common name is not a host, because clients may have chosen it", () => {
  const [client] = chain(root.issue({ name: "a.example", uris: ["spiffe://corp/web"] }).cert);
  assert.is(isValidFor([client as X509Certificate], "a.example"), false);
});

test("a connection that has just ended has no names", () => {
  const socket = Object.assign(new TLSSocket(new Socket()), { authorized: true });
  socket.destroy();
  assert.equal(certificateNames(socket), []);
});

test("a certificate is valid for the hosts and addresses that it names", () => {
  const valid = ["a.example", "A.example", "x.b.example", "10.0.0.1", "::1", "0:0:0:0:0:0:0:1"];
  const invalid = ["b.example", "x.a.example", "10.0.0.2", "indirect", ""];
  const isValid = (host: string): boolean => isValidFor(chain(indirect), host);
  assert.equal([valid.filter((host) => !isValid(host)), invalid.filter(isValid)], [[], []]);
  assert.is(isValidFor([], "a.example"), false);
});

test.run();
