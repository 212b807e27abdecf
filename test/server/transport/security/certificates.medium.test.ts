// The certificates of a node are replaced while it runs. Connections end when the other side is no longer trusted.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, type Socket } from "node:net";
import { type ConnectionOptions, type TLSSocket, connect as tlsConnect } from "node:tls";
import { pino } from "pino";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import type { TlsFiles } from "../../../../src/config/settings.ts";
import { StartError } from "../../../../src/host/io-actor.ts";
import { readAccessFile } from "../../../../src/transport/security/access.ts";
import { clientSettingNames, openCertificates } from "../../../../src/transport/security/certificates.ts";
import { forClients, newServer, openConnection } from "../../../../src/transport/security/tls.ts";
import { newAuthority, newRsaKeys, writeCertificates } from "../../../support/certificates.ts";
import { everyMs, until } from "../../../support/patience.ts";
import { freshDirectory } from "../actor-context.ts";
import { host } from "../streams.ts";

const test = suite("transport/security certificates");

const [first, second] = [newAuthority("first"), newAuthority("second")];
const ofServer = first.issue({ ips: [host], keys: await newRsaKeys() });
const ofClient = first.issue({ name: "client" });

/** A server that sends everything back, and closes with `stop`. */
async function serve(files: TlsFiles, handshakeTimeout = 10_000, access?: ReturnType<typeof readAccessFile>) {
  const logged: Record<string, unknown>[] = [];
  const log = pino({ level: "info" }, { write: (line: string) => void logged.push(JSON.parse(line)) });
  const certificates = openCertificates(files, clientSettingNames, log, undefined, access);
  const sockets = new Set<Socket>();
  const server = newServer(certificates, { ...forClients("h2"), handshakeTimeout }, (socket) => {
    socket.on("error", () => undefined).pipe(socket);
  });
  server.on("connection", (socket) => sockets.add(socket));
  await new Promise<void>((resolve) => server.listen(0, host, resolve));
  const stop = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  return { certificates, logged, port: (server.address() as AddressInfo).port, stop };
}

/** Connects to a server. Rejects if its certificate is not trusted. */
const dial = (port: number, options: ConnectionOptions): Promise<TLSSocket> =>
  new Promise((resolve, reject) => {
    const socket = tlsConnect({ port, host, ...options }, () => resolve(socket));
    socket.on("error", reject);
  });

async function works(socket: Socket): Promise<boolean> {
  if (socket.closed) return false;
  const response = new Promise<boolean>((resolve) => {
    socket.once("data", () => resolve(true)).once("close", () => resolve(false));
  });
  socket.write("x");
  return response;
}

const problemAtStart = (files: TlsFiles): unknown => {
  try {
    openCertificates(files, clientSettingNames, pino({ level: "silent" }));
  } catch (error) {
    return error;
  }
  return null;
};

test("a node does not start with invalid certificates, and names the setting and the file", () => {
  const files = writeCertificates(freshDirectory(), ofServer, first);
  assert.is(problemAtStart(files), null);
  const withPassword = (type: "pkcs1" | "pkcs8"): string =>
    String(createPrivateKey(ofServer.key).export({ type, format: "pem", cipher: "aes-128-cbc", passphrase: "secret" }));
  const truncated = first.cert.slice(0, -100);
  const cases: [keyof TlsFiles, string, RegExp][] = [
    ["key", ofClient.key, /^TLS_KEY: the private key in .*key.pem does not belong to the certificate in .*cert.pem$/],
    ["key", "", /^TLS_KEY: the private key in .*key.pem is invalid: /],
    ["cert", "", /^TLS_CERT: .*cert.pem contains no certificate in PEM format$/],
    ["ca", second.cert + truncated, /^TLS_CA: certificate 2 in .*ca.pem is invalid: /],
    ["ca", truncated + second.cert, /^TLS_CA: certificate 1 in .*ca.pem is invalid: /],
    ["ca", `# ${first.cert}`, /^TLS_CA: certificate 1 in .* other text before -----BEGIN/],
    ["key", withPassword("pkcs8"), /^TLS_KEY: the private key in .*key.pem has a password/],
    ["key", withPassword("pkcs1"), /^TLS_KEY: the private key in .*key.pem has a password/],
  ];
  for (const [file, content, expected] of cases) {
    const changed = writeCertificates(freshDirectory(), ofServer, first);
    writeFileSync(changed[file] as string, content);
    const problem = problemAtStart(changed);
    assert.instance(problem, StartError);
    assert.match((problem as StartError).message, expected);
    assert.is((problem as StartError).exitCode, 64);
  }
});

test("a node does not start with a certificate that has expired", () => {
  const expired = first.issue({ ips: [host], validTo: new Date(Date.now() - 1_000) });
  const problem = problemAtStart(writeCertificates(freshDirectory(), expired, first));
  assert.match((problem as StartError).message, /^TLS_CERT: the certificate in .*cert.pem has expired on /);
});

test("certificate, key and authorities are replaced while connections continue", async () => {
  const directory = freshDirectory();
  const files = writeCertificates(directory, ofServer, first, second);
  const { certificates, port, logged, stop } = await serve(files);
  const old = await dial(port, { ca: first.cert, ...second.issue({ name: "other" }) });
  assert.is(old.authorized, true);
  writeCertificates(directory, second.issue({ ips: [host] }), second);
  await certificates.check();
  const renewed = await dial(port, { ca: second.cert });
  assert.equal([await works(old), await works(renewed)], [true, true]);
  await assertRejected(dial(port, { ca: first.cert }));
  assert.equal(
    logged.map(({ msg }) => msg),
    ["changed files are in use"],
  );
  stop();
});

test("all parts of files that were joined without a line break are used", async () => {
  const files = writeCertificates(freshDirectory(), ofServer, first);
  const { certificates, port, stop } = await serve(files);
  const { cert, key } = second.intermediate("below").issue({ ips: [host] });
  const ofOther = second.issue({ name: "other" });
  const outcomes: unknown[] = [];
  for (const between of ["", " ", "\uFEFF", "subject=CN = next\n"]) {
    const joined = (text: string): string => text.replace(/-----\s+-----BEGIN/g, `-----${between}-----BEGIN`);
    writeFileSync(files.cert, joined(cert + key));
    writeFileSync(files.key, joined(cert + key));
    writeFileSync(files.ca as string, joined(first.cert + second.cert));
    await certificates.check();
    // Here the node verifies the other side, with the same options as for its clients.
    const others = [await serve(writeCertificates(freshDirectory(), ofServer, first)), { port, stop: () => undefined }];
    for (const other of others) outcomes.push(await dial(other.port, certificates.options()).then(works, String));
    outcomes.push(await dial(port, { ca: second.cert, ...ofOther }).then(works, String));
    for (const other of others) other.stop();
  }
  stop();
  assert.equal(outcomes, Array(12).fill(true));
});

test("an authority that is commented out is not trusted, with a warning, and an indented one is", async () => {
  const outcomes: unknown[] = [];
  for (const other of [`#${second.cert}`, second.cert.replace(/^(?=.)/gm, "# "), second.cert.replace(/^/gm, "  ")]) {
    const files = writeCertificates(freshDirectory(), ofServer, first);
    writeFileSync(files.ca as string, other + first.cert);
    const { certificates, logged, stop } = await serve(files);
    // Here the node verifies the other side, with the same options as for its clients.
    for (const authority of [first, second]) {
      const server = await serve(writeCertificates(freshDirectory(), authority.issue({ ips: [host] }), first));
      outcomes.push(await dial(server.port, certificates.options()).then(works, () => false));
      server.stop();
    }
    writeFileSync(files.ca as string, first.cert + other);
    await certificates.check();
    stop();
    outcomes.push(
      logged.flatMap(({ reason }) => /^TLS_CA: certificate (\d) .* other text/.exec(`${reason}`)?.[1] ?? []),
    );
  }
  assert.equal(outcomes, [true, false, ["1", "2"], true, false, ["1", "2"], true, true, []]);
});

async function assertRejected(connecting: Promise<TLSSocket>): Promise<void> {
  const code = await connecting.then(
    () => "accepted",
    (error: NodeJS.ErrnoException) => error.code,
  );
  assert.match(String(code), /^UNABLE_TO|^SELF_SIGNED/);
}

test("a file that is half written, or does not fit, changes nothing", async () => {
  const files = writeCertificates(freshDirectory(), ofServer, first);
  const { certificates, port, logged, stop } = await serve(files);
  const original = readFileSync(files.cert, "utf8");
  const next = second.issue({ ips: [host] });
  for (const content of [next.cert, next.cert.slice(0, -100), ""]) {
    writeFileSync(files.cert, content);
    await certificates.check();
    await certificates.check();
    const socket = await dial(port, { ca: first.cert });
    assert.is(await works(socket), true);
  }
  assert.equal(
    logged.map(({ msg }) => msg),
    Array(3).fill("changed files are invalid; the former ones stay in use"),
  );
  writeFileSync(files.cert, original);
  await certificates.check();
  assert.is(logged.length, 3);
  stop();
});

test("a connection ends when no authority trusts its certificate any more, and others continue", async () => {
  const directory = freshDirectory();
  const { certificates, port, logged, stop } = await serve(writeCertificates(directory, ofServer, first, second));
  const trusted = await dial(port, { ca: first.cert, ...ofClient });
  const withdrawn = await dial(port, { ca: first.cert, ...second.intermediate("below").issue({ name: "other" }) });
  const anonymous = await dial(port, { ca: first.cert });
  await certificates.check();
  assert.equal([await works(trusted), await works(withdrawn), await works(anonymous)], [true, true, true]);
  writeCertificates(directory, ofServer, first);
  await certificates.check();
  assert.equal([await works(trusted), await works(withdrawn), await works(anonymous)], [true, false, true]);
  assert.is(logged.at(-1)?.reason, "no trusted authority has signed its certificate");
  stop();
});

test("an open connection ends when the access file revokes its certificate, and others continue", async () => {
  const files = writeCertificates(freshDirectory(), ofServer, first);
  const path = `${files.cert}.access.json`;
  const list = (...certificates: string[]) =>
    writeFileSync(path, JSON.stringify({ principals: { gone: { certificates } } }));
  list();
  const access = readAccessFile(path, pino({ level: "silent" }));
  const { port, stop } = await serve(files, undefined, access);
  const kept = await dial(port, { ca: first.cert, ...ofClient });
  const revoked = await dial(port, { ca: first.cert, ...first.issue({ name: "other" }) });
  assert.equal([await works(kept), await works(revoked)], [true, true]);
  list("revoked:other");
  await access.check();
  const after = [await works(kept), await works(revoked)];
  access.stop();
  stop();
  assert.equal(after, [true, false]);
});

test("a client cannot resume a session, which would outlive its authority", async () => {
  const { port, stop } = await serve(writeCertificates(freshDirectory(), ofServer, first));
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"] as const) {
    const options = { ca: first.cert, ...ofClient, maxVersion };
    const socket = await dial(port, options);
    let session: Buffer | undefined;
    socket.on("session", (given: Buffer) => {
      session = given;
    });
    await works(socket);
    const again = await dial(port, { ...options, session: session ?? socket.getSession() });
    assert.is(again.isSessionReused(), false, maxVersion);
  }
  stop();
});

test("a connection ends when the certificate of the other side expires, at either end", async () => {
  const { certificates, port, logged, stop } = await serve(writeCertificates(freshDirectory(), ofServer, first));
  const other = await serve(writeCertificates(freshDirectory(), ofServer, first));
  const accepted = await dial(port, { ca: first.cert, ...ofClient });
  const opened = await new Promise<Socket>((resolve) => {
    const socket = openConnection(certificates, { host, port: other.port }, () => resolve(socket));
  });
  await certificates.check();
  assert.equal([await works(accepted), await works(opened)], [true, true]);
  const { now } = Date;
  const expiresAt = Date.parse(new X509Certificate(first.cert).validTo);
  try {
    Date.now = () => expiresAt;
    await certificates.check();
  } finally {
    Date.now = now;
  }
  assert.equal([await works(accepted), await works(opened)], [false, false]);
  assert.equal(
    logged.map(({ reason }) => reason),
    Array(2).fill("its certificate has expired"),
  );
  stop();
  other.stop();
});

test("clients that break off, send plain text or are slow do not disturb others", async () => {
  const { port, logged, stop } = await serve(writeCertificates(freshDirectory(), ofServer, first), 300);
  const failures = (): unknown[] => logged.filter(({ msg }) => msg === "TLS handshake failed");
  const plain = connect(port, host, () => plain.write("GET / HTTP/1.1\r\n\r\n"));
  plain.on("error", () => undefined);
  await until("a plain text client is rejected", () => failures().length === 1, everyMs);
  connect(port, host, function (this: Socket) {
    this.resetAndDestroy();
  });
  // The beginning of a handshake, one byte at a time.
  const hello = Buffer.from("16030100c8010000c40303", "hex");
  const [slow, silent] = [connect(port, host), connect(port, host)];
  const silentEnds = new Promise((resolve) => silent.on("close", resolve));
  let sent = 0;
  const sending = setInterval(() => slow.write(hello.subarray(sent++ % hello.length, (sent % hello.length) + 1)), 50);
  slow.on("error", () => undefined);
  await new Promise((resolve) => slow.on("close", resolve));
  clearInterval(sending);
  await silentEnds;
  assert.is(failures().length, 3);
  const good = await dial(port, { ca: first.cert });
  assert.is(await works(good), true);
  stop();
});

test("the expiry is the earliest between the certificate and its root", () => {
  const year = (number: number): Date => new Date(Date.UTC(number, 0));
  const [early, late] = [newAuthority("early", year(2041)), newAuthority("late", year(2045))];
  const [ofEarly, ofLate] = [early.intermediate("a", year(2044)), late.intermediate("b", year(2042))];
  const validTo = year(2043);
  for (const [issuer, trusted, expected] of [
    [early, [early, late], 2041],
    [late, [early, late], 2043],
    [ofEarly, [early], 2041],
    [ofEarly, [ofEarly, early], 2041],
    [ofLate, [late], 2042],
    [late, [early], 2041],
  ] as const) {
    const files = writeCertificates(freshDirectory(), issuer.issue({ ips: [host], validTo }), ...trusted);
    const { inspect } = openCertificates(files, clientSettingNames, pino({ level: "silent" }));
    const month = 30 * 86_400_000;
    assert.is(new Date(Date.now() + 1_000 * inspect().tlsExpiresSeconds + month).getUTCFullYear(), expected);
  }
});

test("the digest of the trusted CAs depends on each of them, but not on order or repeats", () => {
  const [one, both, again] = [[first], [first, second], [second, first, second]].map((trusted) => {
    const files = writeCertificates(freshDirectory(), ofServer, ...trusted);
    return openCertificates(files, clientSettingNames, pino({ level: "silent" })).inspect().tlsTrustDigest;
  });
  assert.equal([one === both, both === again], [false, true]);
});

test("a metric shows while the files cannot be loaded", async () => {
  const files = writeCertificates(freshDirectory(), ofServer, first);
  const { inspect, check } = openCertificates(files, clientSettingNames, pino({ level: "silent" }));
  const failedWith = async (key: string): Promise<number> => {
    writeFileSync(files.key, key);
    await check();
    return inspect().tlsReloadFailed;
  };
  assert.equal(await Array.fromAsync([ofServer.key, ofClient.key, ofServer.key], failedWith), [0, 1, 0]);
});

test.run();
