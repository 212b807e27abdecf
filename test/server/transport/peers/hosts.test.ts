// Which host a node must prove with its certificate.

import { X509Certificate } from "node:crypto";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, nodeId, regionId, term } from "../../../../src/actors/core/scalars.ts";
import type { Peer } from "../../../../src/config/settings.ts";
import { hostsIn } from "../../../../src/transport/peers/handshake.ts";
import { type HostCheck, identityProblem, newHostCheck } from "../../../../src/transport/peers/hosts.ts";
import type { Hello } from "../../../../src/transport/peers/protocol.ts";
import { newAuthority } from "../../../support/certificates.ts";
import { membershipOf } from "../../actors/raft/members.ts";

const test = suite("transport/peers hosts");

const authority = newAuthority();
const certificateFor = (host: string) => new X509Certificate(authority.issue({ dns: [host] }).cert);
const certificates = new Map(["one", "two", "three"].map((host) => [host, certificateFor(host)]));
const peer = (node: string | null, host: string, region = "here"): Peer => ({
  nodeId: node === null ? null : nodeId(node),
  host,
  port: 1,
  regionId: regionId(region),
});

/** Members of region "here" with their addresses. */
const log = (addresses: Readonly<Record<string, string | null>>) => {
  const { members, ...rest } = membershipOf(Object.keys(addresses));
  return {
    ...rest,
    members: members.map((each) => ({ ...each, region: regionId("here"), address: addresses[each.node] ?? null })),
  };
};

/** The hosts for which a certificate is accepted from a node that says that it is `node`. */
const accepted = (node: string, region: string, known: ReturnType<typeof hostsIn>): string[] =>
  [...certificates].flatMap(([host, certificate]) =>
    identityProblem({ nodeId: nodeId(node), regionId: regionId(region) }, [certificate], known) === null ? [host] : [],
  );

test("a node must prove the host in the log, or else the one in the settings", () => {
  const peers = [peer("n1", "one"), peer("n2", "two"), peer(null, "two", "there"), peer(null, "three", "there")];
  const founding = hostsIn(null, { peers, join: [] });
  assert.equal(accepted("n1", "here", founding), ["one"]);
  assert.equal(accepted("n2", "here", founding), ["two"]);
  assert.equal(accepted("there/n1", "there", founding), ["two", "three"]);
  assert.equal(accepted("n3", "here", founding), []);
  const moved = hostsIn(log({ n1: "three:1", n2: null }), { peers, join: [] });
  assert.equal(accepted("n1", "here", moved), ["three"]);
  assert.equal(accepted("n2", "here", moved), ["two"]);
});

test("a node that joins accepts the hosts in JOIN for nodes that it does not know", () => {
  const known = hostsIn(log({ n1: "one:1", n2: null }), { peers: [], join: [{ host: "two", port: 1 }] });
  assert.equal(accepted("n1", "here", known), ["one"]);
  assert.equal(accepted("n2", "here", known), ["two"]);
});

/** The part of a handshake that says who a node is, and which hosts it knows. */
const hello = (node: string, hosts: Readonly<Record<string, string>> = {}, index = 1) =>
  ({
    nodeId: nodeId(node),
    regionId: regionId("here"),
    since: { index: logIndex(index), term: term(1) },
    hosts: Object.entries(hosts).map(([name, host]) => ({ nodeId: nodeId(name), regionId: regionId("here"), host })),
  }) as unknown as Hello;

/** The hosts for which a node accepts the certificate of `node`. */
const provedBy = ({ problemOf }: HostCheck, node: string): string[] =>
  [...certificates].flatMap(([host, certificate]) => (problemOf(hello(node), [certificate]) === null ? [host] : []));

test("a new member learns the hosts of founders from the other members, which cannot change them later", () => {
  const settings = { peers: [], join: [{ host: "one", port: 1 }] };
  const check = newHostCheck(settings, () => log({ n1: null, n2: null, n3: null, n4: "here:1" }));
  check.learn(hello("n1", { n2: "two", n3: "three" }));
  check.learn(hello("n3", { n1: "one", n2: "three" }, 2));
  assert.equal(
    ["n1", "n2", "n3"].map((node) => provedBy(check, node)),
    [["one"], ["two"], ["three"]],
  );
});

test("a removed node cannot return, whatever it says about its list of members", () => {
  const settings = { peers: [peer("n2", "two"), peer("n3", "three")], join: [{ host: "three", port: 1 }] };
  const check = newHostCheck(settings, () => log({ n1: null, n2: null }));
  check.learn(hello("n2", { n1: "one", n2: "two", n3: "three" }));
  check.learn(hello("n2", { n1: "one", n4: "one" }, 2));
  assert.equal([provedBy(check, "n3"), provedBy(check, "n4")], [[], ["one"]]);
});

test("the reason names the node, the expected hosts and those of the certificate", () => {
  const known = hostsIn(log({ n1: "one:1" }), { peers: [], join: [] });
  const certificate = [certificates.get("two") as X509Certificate];
  const problemOf = (node: string) =>
    identityProblem({ nodeId: nodeId(node), regionId: regionId("here") }, certificate, known);
  assert.is(problemOf("n1"), "the certificate of n1 must be valid for one, but it is for DNS:two");
  assert.match(String(problemOf("n9")), /^n9 is unknown: start it with --join if it is new/);
});

test.run();
