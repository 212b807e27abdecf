// The certificate of this node, its key, and the authorities that it trusts. They can be replaced while the node runs.
// Open connections continue, except those of clients and nodes whose own certificates are no longer trusted.
//
// A running node tests changed files as `--check` does, and keeps retrying, so a CA and a key can arrive in any order.
// At startup, it rejects an expired certificate, but checks neither its host nor its CA. So a certificate that names
// only a node's new host takes effect when the node restarts there.

import { constants, createPrivateKey, type KeyObject, type X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { createSecureContext, type SecureContextOptions, type Server, type TLSSocket } from "node:tls";
import type { Logger } from "pino";
import type { Settings, TlsFiles } from "../../config/settings.ts";
import { limitLines } from "../../host/logger.ts";
import { remoteHostOf } from "../../system/hosts.ts";
import { certificatesIn, withLineBreaks } from "../../system/pem.ts";
import { readText, textFrom } from "../../system/text-files.ts";
import type { AccessRules } from "./access-file.ts";
import { type CurrentFiles, checkMs, type Review, readCurrentFiles, SettingError } from "./current-files.ts";
import { authoritiesDigestOf, chainDigestOf, trustDigestOf } from "./digests.ts";
import { type Candidate, type Faults, faultsWhileRunning, revocationFault, timeFault } from "./fitness.ts";
import { type Chain, certificatesOf, chainExpiresAt, hostsOf, revocationOf, trustedUntil } from "./trust.ts";

export interface Certificates {
  /** For new connections. */
  readonly options: () => SecureContextOptions;
  /** Ends this connection when the certificate of the other side is no longer trusted. */
  readonly guard: (socket: TLSSocket) => void;
  /** Keeps the options of a server up to date until it closes, and guards its connections. */
  readonly maintain: (server: Server) => void;
  /** When the certificate of this node expires, or an authority that it needs. In milliseconds since 1970. */
  readonly expiresAt: () => number;
  /** Whether the certificate of this node lists this DNS name. A wildcard also covers the sites of others. */
  readonly hasName: (name: string) => boolean;
  /** The certificates in the files that are not used, each with its setting. */
  readonly warnings: () => readonly string[];
  /** The seconds are negative after the expiry. `tlsReloadFailed` is 1 while the files are invalid or unfit. */
  readonly inspect: () => {
    readonly tlsExpiresSeconds: number;
    readonly tlsReloadFailed: number;
    readonly tlsTrustDigest: string;
    /** The same, but empty without a file of CAs. */
    readonly tlsCaDigest: string;
    readonly tlsCertificateDigest: string;
  };
  /** Reads the files, and ends connections, as it happens regularly. */
  readonly check: () => Promise<void>;
}

/** `reason` is a short text of OpenSSL. */
type HandshakeError = NodeJS.ErrnoException & { readonly reason?: string };

/** Whether a TLS handshake has failed because the other side has sent something that is not TLS. */
export const isClearText = ({ message }: Error): boolean => /wrong version number|packet length too long/.test(message);

/** The setting that names each file, for messages. */
export type SettingNames = Readonly<Record<keyof TlsFiles, string>>;

export const clientSettingNames: SettingNames = { cert: "TLS_CERT", key: "TLS_KEY", ca: "TLS_CA" };

/** Each file for traffic between nodes can be the one for clients. */
export function peerSettingNames({ tls, peerTls }: Pick<Settings, "tls" | "peerTls">): SettingNames {
  const nameOf = (file: keyof TlsFiles): string =>
    `${peerTls?.[file] === tls?.[file] ? "" : "PEER_"}${clientSettingNames[file]}`;
  return { cert: nameOf("cert"), key: nameOf("key"), ca: nameOf("ca") };
}

/** For a single connection. The message of an error names the file. */
export const readTlsFiles = (files: TlsFiles): SecureContextOptions =>
  parse(files, clientSettingNames, (path) => readFileSync(path)).options;

interface Content extends Candidate {
  readonly chain: Chain;
  /** Null: those that Node.js trusts. */
  readonly authorities: Chain | null;
  readonly trustDigest: string;
  readonly caDigest: string;
  readonly certificateDigest: string;
  readonly warnings: readonly string[];
}

interface RunningNode {
  readonly settings: Settings;
  /** The common names that its access file revokes now. */
  readonly revoked: () => ReadonlySet<string>;
}

/**
 * Throws a `StartError` with the name of the setting if the files are invalid. With `node`, changed files must also be
 * fit for that node. With `access`, connections with a revoked certificate end as well.
 */
export function openCertificates(
  files: TlsFiles,
  names: SettingNames,
  log: Logger,
  node?: RunningNode,
  access?: CurrentFiles<AccessRules>,
): Certificates {
  const current = readCurrentFiles({
    parse: (read) => unexpired(parse(files, names, read), files),
    review: node && newReview(files, node),
    setting: names.cert,
    log,
  });
  function warn({ warnings }: Content): void {
    for (const reason of warnings) log.warn({ reason }, "a certificate is not used");
  }
  warn(current.value());
  current.onChange(warn);
  const logFailure = limitLines(log);
  /** Until when the other side of each connection is trusted. */
  const guarded = new Map<TLSSocket, number>();

  function endIfUntrusted(socket: TLSSocket, until: number): void {
    if (until > Date.now()) return;
    const reason = until === 0 ? "no trusted authority has signed its certificate" : "its certificate has expired";
    log.info({ from: remoteHostOf(socket), reason }, "connection ended");
    guarded.delete(socket);
    socket.destroy();
  }

  function endUntrusted(): void {
    for (const [socket, until] of guarded) endIfUntrusted(socket, until);
  }

  function endIfRevoked(socket: TLSSocket): void {
    const reason = access === undefined ? null : revocationOf(certificatesOf(socket), access.value().revoked);
    if (reason === null) return;
    logFailure({ from: remoteHostOf(socket), reason }, "connection ended");
    socket.destroy();
  }

  access?.onChange(() => {
    for (const socket of guarded.keys()) endIfRevoked(socket);
  });
  current.onChange(({ authorities }) => {
    for (const socket of guarded.keys()) guarded.set(socket, trustedUntil(certificatesOf(socket), authorities));
    endUntrusted();
  });
  function guard(socket: TLSSocket): void {
    // Without a valid certificate, a client has no rights that could end.
    if (!socket.authorized) return;
    const until = trustedUntil(certificatesOf(socket), current.value().authorities);
    guarded.set(socket, until);
    socket.once("close", () => guarded.delete(socket));
    // The authorities can have changed during the handshake.
    endIfUntrusted(socket, until);
    endIfRevoked(socket);
  }

  const timer = setInterval(endUntrusted, checkMs);
  timer.unref();
  return {
    options: () => current.value().options,
    guard,
    maintain: (server) => {
      current.onChange(({ options }) => server.setSecureContext(options));
      server.prependListener("secureConnection", guard);
      server.once("close", () => {
        current.stop();
        clearInterval(timer);
      });
      server.on("tlsClientError", (error: HandshakeError, socket) => {
        const from = remoteHostOf(socket);
        // Node.js does not close the connection when the handshake takes too long.
        socket.destroy();
        // Some health checks only connect. Node.js 26 reports a rejected certificate with the same code.
        const untrusted = socket.authorizationError && `the certificate is not trusted: ${socket.authorizationError}`;
        if (error.code === "ECONNRESET" && !untrusted) return;
        const reason = untrusted || (error.reason ?? error.message);
        const cause = isClearText(error) ? `the other side does not use TLS: ${reason}` : reason;
        logFailure({ from, reason: cause }, "TLS handshake failed");
      });
    },
    expiresAt: () => current.value().expiresAt,
    hasName: (name) => hostsOf([current.value().own]).includes(name.toLowerCase()),
    warnings: () => current.value().warnings,
    inspect: () => ({
      tlsExpiresSeconds: Math.floor((current.value().expiresAt - Date.now()) / 1_000),
      tlsReloadFailed: Number(current.hasFailed()),
      tlsTrustDigest: current.value().trustDigest,
      tlsCaDigest: files.ca === null ? "" : current.value().caDigest,
      tlsCertificateDigest: current.value().certificateDigest,
    }),
    check: () => {
      const checked = current.check();
      endUntrusted();
      return checked;
    },
  };
}

/**
 * Keeps the former certificate if the new one fails a test that the former passes, or is revoked. The authorities are
 * always taken, so that a CA can be distrusted whatever has signed the node's own certificate.
 */
function newReview(files: TlsFiles, node: RunningNode): (offered: Content, used: Content) => Promise<Review<Content>> {
  const { settings } = node;
  const { peerTls } = settings;
  /** The last files without a problem. A node that serves although they fail a test is not held to that test. */
  let accepted: Content | undefined;

  async function faultsOf(content: Content): Promise<Faults> {
    const time = timeFault(content, files);
    if (peerTls?.cert !== files.cert) return { time };
    const ca = peerTls.ca === files.ca ? content.options.ca : readAuthorities(peerTls.ca);
    return { time, ...(await faultsWhileRunning({ own: content.own, options: { ...content.options, ca } }, settings)) };
  }

  return async (offered, used) => {
    accepted ??= used;
    const faults = await faultsOf(offered);
    const faultBeyond = async (other: Content): Promise<string | undefined> => {
      const failed = (["time", "host", "trust"] as const).filter((test) => faults[test]);
      const known = failed.length === 0 ? {} : await faultsOf(other);
      return failed.flatMap((test) => (known[test] ? [] : (faults[test] ?? [])))[0];
    };
    const kept = used.options.ca === offered.options.ca ? used : withCertificateOf(used, offered);
    const revocation = peerTls?.cert === files.cert ? revocationFault(offered.own, files, node.revoked()) : null;
    const worse = revocation ?? (Date.parse(used.own.validTo) > Date.now() ? await faultBeyond(kept) : undefined);
    if (worse !== undefined) return { value: kept, problem: `${worse}; the former certificate stays in use` };
    const fault = await faultBeyond(accepted);
    if (fault === undefined) accepted = offered;
    return { value: offered, problem: fault === undefined ? null : `${fault}; the files are in use nevertheless` };
  };
}

const readAuthorities = (path: string | null): string | undefined =>
  path === null ? undefined : certificatesIn(readText(path), path).pem;

const withCertificateOf = ({ own, chain, certificateDigest, options }: Content, other: Content): Content => ({
  ...other,
  own,
  chain,
  certificateDigest,
  options: { ...options, ca: other.options.ca },
  expiresAt: expiryOf(chain, other.authorities),
});

function expiryOf(chain: Chain, authorities: Chain | null): number {
  // The authorities may sign only the certificates of others. When the last one has expired, none of these is trusted.
  const lastAuthority = Math.max(...(authorities ?? chain).map(({ validTo }) => Date.parse(validTo)));
  return Math.min(chainExpiresAt([...chain, ...(authorities ?? [])]), lastAuthority);
}

/** The options contain only what has been parsed here. */
function parse(files: TlsFiles, names: SettingNames, read: (path: string) => Buffer): Content {
  function load<Value>(setting: string, path: string, convert: (text: string, path: string) => Value): Value {
    try {
      return convert(textFrom(read(path)), path);
    } catch (error) {
      throw new SettingError(setting, (error as Error).message);
    }
  }
  const { certificates: chain, skipped } = load(names.cert, files.cert, certificatesIn);
  const key = load(names.key, files.key, privateKeyIn);
  const trusted = files.ca === null ? null : load(names.ca, files.ca, certificatesIn);
  const authorities = trusted?.certificates ?? null;
  const [own] = chain as readonly [X509Certificate];
  if (!own.checkPrivateKey(key))
    throw new SettingError(
      names.key,
      `the private key in ${files.key} does not belong to the certificate in ${files.cert}`,
    );
  const options: SecureContextOptions = {
    cert: chain.join(""),
    key: key.export({ type: "pkcs8", format: "pem" }),
    ca: trusted?.pem,
    minVersion: "TLSv1.2",
    // A resumed session would not verify the certificate of the client again.
    secureOptions: constants.SSL_OP_NO_TICKET | constants.SSL_OP_NO_RENEGOTIATION,
  };
  createSecureContext(options);
  const warnings = [
    ...skipped.map((reason) => `${names.cert}: ${reason}`),
    ...(trusted?.skipped ?? []).map((reason) => `${names.ca}: ${reason}`),
  ];
  const digests = {
    trustDigest: trustDigestOf(authorities ?? []),
    caDigest: authoritiesDigestOf(authorities ?? []),
    certificateDigest: chainDigestOf(chain),
  };
  return { own, chain, options, authorities, ...digests, expiresAt: expiryOf(chain, authorities), warnings };
}

function unexpired(content: Content, { cert }: TlsFiles): Content {
  const { validTo } = content.own;
  if (Date.parse(validTo) <= Date.now()) throw new Error(`the certificate in ${cert} has expired on ${validTo}`);
  return content;
}

function privateKeyIn(text: string, path: string): KeyObject {
  try {
    return createPrivateKey(withLineBreaks(text));
  } catch (error) {
    if (/BEGIN ENCRYPTED|Proc-Type: 4,ENCRYPTED/.test(text))
      throw new Error(`the private key in ${path} has a password; remove it with \`openssl pkey\``);
    throw new Error(`the private key in ${path} is invalid: ${(error as Error).message}`);
  }
}
