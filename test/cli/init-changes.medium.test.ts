// The files of the commands that revoke, remove and restore. They run in this process.

import { deepEqual, doesNotMatch, equal, match, notEqual, ok, rejects } from "node:assert/strict";
import { execSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { wallTime } from "../../src/actors/core/scalars.ts";
import { emptySlice } from "../../src/actors/formats/records.ts";
import type { Call } from "../../src/cli/command.ts";
import { hashOf } from "../../src/cli/commands/token.ts";
import * as exported from "../../src/cli/init/actions.ts";
import { newAuthority } from "../../src/cli/init/certificates.ts";
import { newOutput } from "../../src/cli/output.ts";
import { slice } from "../../src/host/codec/replication.ts";
import { encode } from "../../src/host/codec/schema.ts";
import { newBackupEncoder } from "../../src/storage/backup/format.ts";
import { restoreIdIn } from "../../src/storage/data-directory.ts";
import { pack } from "../../src/storage/snapshot/compression-job.ts";
import { certificatesIn } from "../../src/system/pem.ts";
import { isConfirmation, parseAccessFile } from "../../src/transport/security/access-file.ts";
import { trustedUntil } from "../../src/transport/security/trust.ts";
import { temporaryDirectory } from "../support/nodes/node-process.ts";
import { suite } from "../support/suite.ts";

const test = suite("cli/init: changes");
const actions = { ...exported };

async function prepared() {
  const directory = join(temporaryDirectory(), "cluster");
  const path = (name: string) => join(directory, name);
  const read = (name: string) => readFileSync(path(name), "utf8");
  let printed = "";
  const notes: string[] = [];
  const run = (action: keyof typeof actions, args: readonly string[], options: Call["options"] = {}) =>
    actions[action]({
      args: [directory, ...args],
      options: { days: "730", ...options },
      shared: {} as Call["shared"],
      output: {
        ...newOutput({ isJson: false }),
        note: (text) => void notes.push(text),
        line: (text) => {
          printed = text;
        },
      },
    });
  const contents = () =>
    readdirSync(directory, { recursive: true, encoding: "utf8" })
      .sort()
      .map((name) => [name, statSync(path(name)).isFile() && read(name)]);
  await run("init", [], { nodes: ["n1=a.example,n2=b.example"] });
  return {
    path,
    read,
    run,
    contents,
    notes,
    printed: () => printed,
    refuses: async (message: RegExp, ...command: Parameters<typeof run>) => {
      const before = contents();
      await rejects(run(...command), { name: "CommandError", message });
      deepEqual(contents(), before);
    },
    lose: (...names: string[]) => {
      for (const name of names) rmSync(path(name), { recursive: true });
    },
    ownerOf: (token: string) => parseAccessFile(read("n2/access.json")).tokens.get(hashOf(token.trim()))?.name,
    trusts: (folder: string, certificate: string) =>
      trustedUntil([new X509Certificate(certificate)], certificatesIn(read(`${folder}/ca.pem`), "").certificates) > 0,
    backupOf: (clusterId: string = JSON.parse(read("ca/cluster.json")).id) => {
      const encoder = newBackupEncoder();
      const head = encoder.begin({ id: "1", clusterId, restoreId: null, savedAt: wallTime(Date.now()) });
      const file = path(`../${clusterId}.backup`);
      writeFileSync(file, Buffer.concat([head, encoder.slice(pack(encode(slice, emptySlice)))]));
      return file;
    },
  };
}

test("replaced tokens work until --finish, which leaves the newest one and those of other principals", async () => {
  const { read, run, refuses, lose, ownerOf } = await prepared();
  await run("addPrincipal", ["web"], { hold: ["web/"] });
  await refuses(/without --finish/, "replaceToken", ["web"], { finish: true });
  await refuses(/has no token/, "replaceToken", ["nodes"]);
  const tokens = [read("operator/token"), read("web/token")];
  await run("replaceToken", ["operator"]);
  await run("replaceToken", ["web"]);
  tokens.push(read("web/token"));
  lose("web");
  await run("replaceToken", ["web"]);
  tokens.push(read("web/token"));
  equal(read("web/lockmgr.env"), read("operator/lockmgr.env"));
  deepEqual(tokens.map(ownerOf), ["operator", "web", "web", "web"]);
  await run("replaceToken", ["web"], { finish: true });
  deepEqual(tokens.map(ownerOf), ["operator", undefined, undefined, "web"]);
});

test("a removed principal loses its token and frees its name, but a valid token is never overwritten", async () => {
  const { path, read, run, refuses, ownerOf } = await prepared();
  await run("addPrincipal", ["web"], { see: [""] });
  const token = read("web/token");
  await refuses(/no principal constructor, only operator, nodes, web/, "removePrincipal", ["constructor"]);
  await refuses(/use remove-node/, "removePrincipal", ["nodes"]);
  await run("removePrincipal", ["web"]);
  await run("addPrincipal", ["web"], { see: [""] });
  deepEqual([token, read("web/token")].map(ownerOf), [undefined, "web"]);
  renameSync(path("web"), path("mail"));
  await refuses(/move it away/, "addPrincipal", ["mail"], { see: [""] });
});

test("the last principal that may manage the cluster stays, and the hints name a profile that works", async () => {
  const { run, refuses, printed } = await prepared();
  await run("addPrincipal", ["web"], { manage: ["web/"] });
  await refuses(/last principal that may manage/, "removePrincipal", ["operator"]);
  await run("removePrincipal", ["web"]);
  await run("addPrincipal", ["admin"], { manage: [""] });
  await run("removePrincipal", ["operator"]);
  match(printed(), /admin health --expect \S*cluster$/m);
  await run("replaceToken", ["admin"]);
  match(printed(), /admin has the new token, and works again once the nodes have access.json/);
});

test("a restore onto other nodes says how to undo it", async () => {
  const { read, run, printed, backupOf } = await prepared();
  const [description, [endpoints]] = [read("ca/cluster.json"), read("operator/lockmgr.env").split("\n")];
  await run("restoreCluster", [backupOf()], { nodes: ["n3=c.example"] });
  match(printed(), /--drill/);
  const [move = "", line] = printed().split("\n  ").slice(-2);
  match(move, /^mv .*cluster.before-/);
  execSync(move);
  deepEqual([read("ca/cluster.json"), line], [description, endpoints]);
});

test("files for folders that were moved away block no command, and neither does a folder that returns", async () => {
  const { path, read, run, lose } = await prepared();
  renameSync(path("n1"), path("../n1"));
  lose("n2");
  writeFileSync(path(".changing"), "");
  await run("addPrincipal", ["web"], { see: [""] });
  await run("renewCertificates", []);
  await run("replaceCa", [], { step: "1" });
  lose("n1");
  renameSync(path("../n1"), path("n1"));
  await run("addNode", ["n2=b.example"], { replace: true });
  match(read("n2/lockmgr.env"), /JOIN=a.example:9090\n.*BACKUP_AGE_MAX_HOURS=26\n/s);
});

test("the endpoints of profiles follow the nodes, unless they are those of a proxy", async () => {
  const { path, read, run, refuses } = await prepared();
  await run("addPrincipal", ["web"], { see: [""] });
  const proxy = "LOCKMGR_ENDPOINTS=https://proxy.example:9090\n";
  writeFileSync(path("web/lockmgr.env"), proxy);
  await run("addNode", ["n3=c.example"], { updateProfiles: true });
  await run("removeNode", ["n1"]);
  for (const folder of ["operator", "ca/clients"])
    match(read(`${folder}/lockmgr.env`), /^LOCKMGR_ENDPOINTS=https:..b.example:9090,https:..c.example:9090\n/);
  equal(read("web/lockmgr.env"), proxy);
  await refuses(/no node n1, only n2, n3/, "removeNode", ["n1"]);
  await run("removeNode", ["n2"]);
  await refuses(/the only node/, "removeNode", ["n3"]);
});

test("a change of the CA trusts both until step 3, also in folders that are added meanwhile", async () => {
  const { path, read, run, refuses, trusts } = await prepared();
  const [stolen, added] = [read("n2/node.pem"), (await newAuthority("clients")).certificate];
  writeFileSync(path("n1/ca.pem"), read("n1/ca.pem") + added);
  await run("removeNode", ["n2"]);
  await refuses(/next step is --step 1/, "replaceCa", [], { step: "2" });
  await run("replaceCa", [], { step: "1" });
  renameSync(path("operator"), path("../early"));
  await run("replaceCa", [], { step: "1" });
  await refuses(/next step is --step 2/, "replaceCa", [], { step: "3" });
  await run("addNode", ["n3=c.example"]);
  equal(read("n3/ca.pem"), read("../early/ca.pem"));
  for (const step of ["2", "2"]) await run("replaceCa", [], { step });
  await refuses(/next step is --step 3/, "replaceCa", [], { step: "1" });
  await run("addPrincipal", ["web"], { see: [""] });
  const folders = ["n1", "n3", "web", "ca/clients"];
  const trust = (folder: string) =>
    [stolen, read("n1/node.pem"), read("n3/node.pem")].map((each) => trusts(folder, each));
  for (const folder of [...folders, "../early"]) deepEqual(trust(folder), [true, true, true]);
  await run("replaceCa", [], { step: "3" });
  for (const folder of folders) deepEqual(trust(folder), [false, true, true]);
  ok(trusts("n1", added));
  deepEqual(readdirSync(path("ca")).sort(), ["access.json", "ca.key", "ca.pem", "clients", "cluster.json", "issued"]);
});

test("a restore keeps the CA and the tokens, and only the nodes of one restore share its id", async () => {
  const { path, read, run, lose, ownerOf, trusts, backupOf } = await prepared();
  const backup = backupOf();
  lose("n1", "n2");
  await run("renewCertificates", []);
  await run("restoreCluster", [backup]);
  match(read("n2/lockmgr.env"), /CREATE_CLUSTER=false\nRAFT_PEERS=n1:a.example:9091\n/);
  ok(trusts("operator", read("n2/node.pem")));
  equal(ownerOf(read("operator/token")), "operator");
  await run("restoreCluster", [backup], { nodes: ["eu/n3=c.example,us/n4=d.example"] });
  match(read("n3/lockmgr.env"), /REGION_PEERS=us:d.example:9091\n/);
  const [n1, n2, n3, n4] = [1, 2, 3, 4].map((number) => restoreIdIn(path(`n${number}/data`)));
  deepEqual([n1, n3], [n2, n4]);
  notEqual(n1, n3);
});

test("a restore overwrites no node, and takes the backup of another cluster only on request", async () => {
  const { path, run, refuses, lose, backupOf } = await prepared();
  await refuses(/n1, .*n2 exist already/, "restoreCluster", [backupOf()]);
  lose("n1", "n2");
  await refuses(/give a backup/, "restoreCluster", []);
  await refuses(/ENOENT/, "restoreCluster", [path("missing")]);
  await refuses(/not a backup/, "restoreCluster", [path("ca/ca.pem")]);
  await refuses(/of the cluster staging, not of/, "restoreCluster", [backupOf("staging")]);
  await run("restoreCluster", [backupOf("staging")], { otherCluster: true });
  lose("n1", "n2");
  await run("restoreCluster", [], { firstToken: "5000" });
});

test("a drill shares no file, id, CA or port with production", async () => {
  const { path, read, run, refuses, contents, trusts, backupOf } = await prepared();
  const [before, drill] = [contents(), path("../drill")];
  await refuses(/is not empty/, "restoreCluster", [backupOf()], { drill: path("") });
  for (const node of ["d=a.example", "d=localhost"])
    await refuses(/could take a port/, "restoreCluster", [backupOf()], { drill, nodes: [node] });
  ok(!existsSync(drill));
  await run("restoreCluster", [backupOf()], { drill });
  deepEqual(contents(), before);
  ok(restoreIdIn(path("../drill/drill/data")));
  ok(!read("../drill/drill/lockmgr.env").includes(JSON.parse(read("ca/cluster.json")).id));
  ok(!trusts("operator", read("../drill/drill/node.pem")));
});

test("a command that lacks an argument, or has no node to work with, is refused", async () => {
  const { run, refuses } = await prepared();
  await refuses(/--nodes is required/, "init", []);
  await refuses(/give at least one of --see/, "addPrincipal", ["web"]);
  await refuses(/no node n3 to replace/, "addNode", ["n3=c.example"], { replace: true });
  await refuses(/--new-region needs the name/, "addNode", ["n3=c.example"], { newRegion: true });
  await run("addNode", ["us/n3=c.example"], { newRegion: true });
  await refuses(/the cluster has the regions default, us/, "addNode", ["n4=d.example"]);
  for (const name of ["n2", "n3"]) await run("removeNode", [name]);
  await refuses(/n1 is the only node, so it has no cluster to join/, "addNode", ["n1=a.example"], { replace: true });
});

/** `ca` is from before the removal of ci. */
async function withOldCa(...principals: string[]) {
  const cluster = await prepared();
  const { path, run, lose } = cluster;
  for (const name of principals) await run("addPrincipal", [name], { hold: [`${name}/`] });
  cpSync(path("ca"), path("../old"), { recursive: true });
  await run("removePrincipal", ["ci"]);
  lose("ca");
  renameSync(path("../old"), path("ca"));
  return cluster;
}

test("an old ca is refused with the principals whose tokens would return, and its advice keeps them revoked", async () => {
  const { path, read, run, refuses, ownerOf, printed } = await withOldCa("ci", "billing");
  const advice = /^(?!.*over it).*old copy: it has tokens of ci that .* by copying it to \S*ca.access.json/;
  await refuses(advice, "addPrincipal", ["web"], { see: [""] });
  await refuses(advice, "addNode", ["n3=c.example"]);
  cpSync(path("n1/access.json"), path("ca/access.json"));
  await run("addPrincipal", ["web"], { see: [""] });
  deepEqual([ownerOf(read("ci/token")), printed().includes("WARNING")], [undefined, false]);
});

test("an old ca is named also if the removal has led back to a file that it knows", async () => {
  for (const [action, name, isWarned] of [
    ["addPrincipal", "web", true],
    ["addNode", "n3=c.example", true],
    ["removePrincipal", "ci", false],
    ["confirmTokens", "ci", false],
  ] as const) {
    const { run, printed } = await withOldCa("ci");
    await run(action, [name], { see: [""] });
    equal(/^WARNING: .* tokens of ci that/.test(printed()), isWarned, action);
  }
});

test("a token that is added to ca by hand, and the steps of replace-token, are no sign of an old ca", async () => {
  const { path, read, run, printed } = await prepared();
  const { principals } = JSON.parse(read("ca/access.json"));
  writeFileSync(
    path("ca/access.json"),
    JSON.stringify({ principals: { ...principals, a: { tokens: [hashOf("a")] } } }),
  );
  for (const finish of [false, true]) {
    await run("replaceToken", ["operator"], { finish });
    match(printed(), /^Copy these files/);
  }
});

test("confirm-tokens adds a new confirmation each time, which goes with the tokens that it confirms", async () => {
  const { read, run, refuses, ownerOf, printed } = await prepared();
  const confirmations = () => [...parseAccessFile(read("n1/access.json")).tokens.keys()].filter(isConfirmation).length;
  await refuses(/nodes has no token to confirm/, "confirmTokens", ["nodes"]);
  await run("confirmTokens", ["operator"]);
  await run("confirmTokens", ["operator"]);
  deepEqual([confirmations(), ownerOf(read("operator/token"))], [2, "operator"]);
  await run("replaceToken", ["operator"]);
  match(printed(), /The former token works/);
  await run("replaceToken", ["operator"], { finish: true });
  equal(confirmations(), 0);
});

test("a damaged or missing file is named, and nothing changes", async () => {
  const { path, read, refuses, lose } = await prepared();
  const described = (changes: object) => JSON.stringify({ ...JSON.parse(read("ca/cluster.json")), ...changes });
  for (const [name, content, message] of [
    ["ca/cluster.json", described({ nodes: [] }), /cluster.json: must have id, access_hash and a list of nodes/],
    ["ca/cluster.json", described({ backup_age_max_hours: "1" }), /backup_age_max_hours must be a number/],
    ["ca/cluster.json", described({ replaced_tokens: "a" }), /replaced_tokens must be a list/],
    ["ca/cluster.json", described({ backup_age_max_hours: 0.5 }), /backup_age_max_hours: .*0.5.* a whole number/],
    ["ca/cluster.json", described({ backup_age_max_hours: 9_000 }), /backup_age_max_hours: .*9000.* from 0 to 8760/],
    ["ca/cluster.json", described({ replaced_tokens: [7] }), /replaced_tokens: 7 is not sha256:/],
    ["ca/cluster.json", "null", /must have id/],
    ["n1/access.json", "{", /n1.access.json has been edited, and is invalid; correct it, or delete it$/],
    ["ca/ca.key", read("n1/node.key"), /ca.key: is not the key of ca.pem/],
    ["ca/access.json", '{"principals":{},"principals":{}}', /access.json: line 1: .* repeated/],
  ] as const) {
    const original = read(name);
    writeFileSync(path(name), content);
    await refuses(message, "addPrincipal", ["web"], { see: [""] });
    writeFileSync(path(name), original);
  }
  writeFileSync(path("n1/ca.pem"), "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n");
  await refuses(/n1.ca.pem/, "replaceCa", [], { step: "1" });
  lose("ca/cluster.json");
  await refuses(/cannot find .*cluster.json; name the directory/, "addPrincipal", ["web"], { see: [""] });
});

test("a new principal's prefix is refused if it is invalid or matches nothing, and accepted if it is plain", async () => {
  const { run, refuses } = await prepared();
  await refuses(/principals.web.see/, "addPrincipal", ["web"], { see: ["x".repeat(1_000)] });
  await refuses(/principals.web.see\[0\] contains \*/, "addPrincipal", ["web"], { see: ["web/*"] });
  await run("addPrincipal", ["web"], { see: ["web/"] });
});

const settingOf = (text: string, name: string) => new RegExp(`^${name}=(.*)$`, "m").exec(text)?.[1];
const backendsIn = (text: string) => [...text.matchAll(/^ {2}(\w+ on \S+): gRPC \d+, HTTP \d+$/gm)].map(([, at]) => at);
const [n1, n2, n3] = ["n1 on a.example", "n2 on b.example", "n3 on c.example"];

interface ProxyCase {
  readonly command: readonly [keyof typeof actions, readonly string[], Call["options"]?];
  readonly backends: readonly string[];
  readonly newNode?: string;
}

const proxyCases: Readonly<Record<string, ProxyCase>> = {
  "add-node": { command: ["addNode", ["n3=c.example"]], backends: [n1, n2, n3], newNode: "n3" },
  "add-node --update-profiles": {
    command: ["addNode", ["n3=c.example"], { updateProfiles: true }],
    backends: [n1, n2, n3],
    newNode: "n3",
  },
  "add-node --replace": {
    command: ["addNode", ["n2=d.example"], { replace: true, updateProfiles: true }],
    backends: [n1, "n2 on d.example"],
    newNode: "n2",
  },
  "remove-node": { command: ["removeNode", ["n1"]], backends: [n2] },
  "restore-cluster": { command: ["restoreCluster", [], { firstToken: "5" }], backends: [n1, n2], newNode: "n1" },
  // The former nodes are listed for the undo.
  "restore-cluster --nodes": {
    command: ["restoreCluster", [], { firstToken: "5", nodes: ["n3=c.example"] }],
    backends: [n3, n1, n2],
    newNode: "n3",
  },
  "renew-certificates": { command: ["renewCertificates", []], backends: [n1, n2] },
  "replace-ca": { command: ["replaceCa", [], { step: "1" }], backends: [n1, n2] },
  "add-principal": { command: ["addPrincipal", ["api"], { see: [""] }], backends: [n1, n2] },
};

for (const [name, { command, backends, newNode }] of Object.entries(proxyCases)) {
  test(`with a proxy, ${name} lists its nodes, and keeps clients on it`, async () => {
    const { read, run, lose, printed } = await prepared();
    lose("n1", "n2");
    await run("addProxy", ["locks.example", "192.0.2.1", "other.example"]);
    await run("addPrincipal", ["web"], { see: [""] });
    await run(...command);
    deepEqual(backendsIn(printed()), backends);
    doesNotMatch(printed(), /Copy \S+lockmgr\.env|endpoints of the clients|each profile|other endpoints/);
    for (const folder of ["web", "ca/clients"])
      equal(settingOf(read(`${folder}/lockmgr.env`), "LOCKMGR_ENDPOINTS"), "https://locks.example:9090");
    doesNotMatch(read("operator/lockmgr.env"), /locks\.example/);
    if (newNode === undefined) return;
    equal(
      settingOf(read(`${newNode}/lockmgr.env`), "HTTP_ORIGINS"),
      "https://locks.example:8080,https://other.example:8080",
    );
  });

  test(`after the proxy is given up, ${name} does not mention it`, async () => {
    const { read, run, lose, printed } = await prepared();
    await run("addProxy", ["locks.example"]);
    lose("n1", "n2", "ca/proxy");
    await run(...command);
    doesNotMatch(printed(), /proxy|locks\.example/);
    if (newNode !== undefined) doesNotMatch(read(`${newNode}/lockmgr.env`), /HTTP_ORIGINS/);
  });
}

test("clients get the proxy's address that ca/clients records", async () => {
  const listed = "https://a.example:443,https://[2001:db8::1]:443";
  const { path, read, run } = await prepared();
  await run("addProxy", ["locks.example", "a.example", "2001:db8::1"]);
  writeFileSync(path("ca/clients/lockmgr.env"), `LOCKMGR_ENDPOINTS=${listed}\n`);
  await run("addPrincipal", ["web"], { see: [""] });
  await run("removeNode", ["n2"]);
  for (const folder of ["web", "ca/clients"])
    equal(settingOf(read(`${folder}/lockmgr.env`), "LOCKMGR_ENDPOINTS"), listed);
});

test("an address of the proxy that is not recorded is asked for, and never guessed", async () => {
  // A folder of an older `init` has none.
  for (const listed of [null, "https://a.example:9090", "https://lost.example:9090"]) {
    const { path, read, run, lose, printed } = await prepared();
    await run("addProxy", ["locks.example", "a.example"]);
    if (listed === null) lose("ca/clients");
    else writeFileSync(path("ca/clients/lockmgr.env"), `LOCKMGR_ENDPOINTS=${listed}\n`);
    await run("addPrincipal", ["web"], { see: [""] });
    match(printed(), /address of the proxy is not recorded/);
    equal(settingOf(read("web/lockmgr.env"), "LOCKMGR_ENDPOINTS"), "https://a.example:9090,https://b.example:9090");
    await run("removeNode", ["n2"]);
    deepEqual(backendsIn(printed()), [n1]);
    doesNotMatch(printed(), /Copy \S+lockmgr\.env/);
  }
});

test("a proxy on the host of a node does not get the address of that node", async () => {
  const { path, run, printed } = await prepared();
  await run("addProxy", ["a.example"]);
  match(printed(), /A node has the default port on a.example/);
  equal(existsSync(path("ca/clients/lockmgr.env")), false);
});

test("replace-token writes a lost profile for the proxy, but the operator's for the nodes", async () => {
  const { read, run, lose } = await prepared();
  await run("addPrincipal", ["web"], { see: [""] });
  await run("addProxy", ["locks.example"]);
  lose("web", "operator");
  for (const name of ["web", "operator"]) await run("replaceToken", [name]);
  await run("addNode", ["n3=c.example"], { updateProfiles: true });
  equal(settingOf(read("web/lockmgr.env"), "LOCKMGR_ENDPOINTS"), "https://locks.example:9090");
  equal(
    settingOf(read("operator/lockmgr.env"), "LOCKMGR_ENDPOINTS"),
    "https://a.example:9090,https://b.example:9090,https://c.example:9090",
  );
});

test("add-principal writes its limits into the access file of every node", async () => {
  const { read, run } = await prepared();
  const limits = { bytes: 100_000, leases: 1, locks: 2, waiting: 3, watches: 4, per_second: 5 };
  await run("addPrincipal", ["web"], { hold: ["web/"], limit: Object.entries(limits).map((pair) => pair.join("=")) });
  for (const folder of ["ca", "n1", "n2"])
    deepEqual(JSON.parse(read(`${folder}/access.json`)).principals.web.limits, limits);
});

test("add-principal refuses an invalid limit with the error of the access file, and changes nothing", async () => {
  const { refuses } = await prepared();
  const errors = {
    "locks=0": /principals\.web\.limits\.locks: must be >= 1/,
    "locks=-5": /limits\.locks: must be >= 1/,
    "locks=1.5": /limits\.locks: must be integer/,
    "locks=": /limits\.locks: must be integer/,
    "bytes=100kB": /limits\.bytes: must be integer/,
    "bytes=1000": /limits\.bytes: must be >= 16384/,
    "lock=5": /limits\.lock: unknown field \(the fields are: bytes, leases, locks, waiting, watches, per_second\)/,
    "__proto__=5": /unknown field/,
    "100": /--limit must be NAME=NUMBER/,
    "locks=1 locks=2": /--limit locks is given twice/,
  };
  for (const [limits, error] of Object.entries(errors))
    await refuses(error, "addPrincipal", ["web"], { hold: ["web/"], limit: limits.split(" ") });
});

test("removing or replacing a node revokes its name, and later certificates get one that is not revoked", async () => {
  const { run, path, read, refuses } = await prepared();
  const names = () => ["n1", "n2"].map((node) => new X509Certificate(read(`${node}/node.pem`)).subject);
  const revokedIn = (...folders: string[]) =>
    folders.map((folder) => [...parseAccessFile(read(`${folder}/access.json`)).revoked].join());
  await run("removeNode", ["n2"]);
  deepEqual(revokedIn("ca", "n1"), ["n2", "n2"]);
  await refuses(/lists revoked keys/, "removePrincipal", ["revoked-keys"]);

  const access = read("ca/access.json");
  rmSync(path("n2"), { recursive: true });
  await run("addNode", ["n2=b.example"]);
  deepEqual([names(), read("ca/access.json")], [["CN=n1", "CN=n2~2"], access]);

  rmSync(path("n2"), { recursive: true });
  await run("addNode", ["n2=b.example"], { replace: true });
  deepEqual(revokedIn("ca", "n1", "n2"), ["n2,n2~2", "n2,n2~2", "n2,n2~2"]);
  deepEqual(names(), ["CN=n1", "CN=n2~3"]);
  await run("renewCertificates", []);
  deepEqual(names(), ["CN=n1", "CN=n2~3"]);
  for (const step of ["1", "2", "3"]) await run("replaceCa", [], { step });
  deepEqual(names(), ["CN=n1", "CN=n2~3"]);
});

test.run();
