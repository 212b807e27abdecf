// `--check`: reads the certificates, the access file and the keys of the issuer as a node does, and says what is on.
// It opens no port, and does not touch the data directory.

import { X509Certificate } from "node:crypto";
import { Duplex, PassThrough } from "node:stream";
import { connect, createServer, type SecureContextOptions, type TLSSocket } from "node:tls";
import { pino } from "pino";
import { accessWarnings, protectionOf } from "../../config/addresses.ts";
import type { SettingsToCheck } from "../../config/parse.ts";
import type { TlsFiles } from "../../config/settings.ts";
import { StartError } from "../../host/io-actor.ts";
import { readToken } from "../../system/text-files.ts";
import { keySourceOf, readAccessFile } from "./access.ts";
import { clientSettingNames, openCertificates, peerSettingNames, type SettingNames } from "./certificates.ts";
import { defaultFetchTimes, fetchKeySet, type KeySource } from "./issuer-keys.ts";
import { countUsable, type JwtKeys, noKeyWarning, parseKeys } from "./jwt.ts";
import { type Chain, hostsOf, isValidFor } from "./trust.ts";

export interface Report {
  /** What is on, and the warnings. */
  readonly lines: readonly string[];
  readonly problems: readonly string[];
}

const hostNotCompared =
  "the host in the certificate was not compared, because the settings name none for this node: check again with REGION_ADDRESS, as `lockmgr member list` shows it";

const silent = pino({ level: "silent" });

/** `timeoutMs` is for the keys of the issuer. */
export async function checkNode(
  { settings, ownHosts }: SettingsToCheck,
  timeoutMs: number = defaultFetchTimes.timeoutMs,
): Promise<Report> {
  const { tls, peerTls, accessFile, joinTokenFile } = settings;
  const problems = new Set<string>();
  const warnings = [...accessWarnings(settings)];
  const attempt = async (setting: string, check: () => Promise<string> | string): Promise<string> => {
    try {
      return await check();
    } catch (error) {
      problems.add(error instanceof StartError ? error.message : `${setting}: ${(error as Error).message}`);
      return "; invalid";
    }
  };

  const peerNames = peerSettingNames(settings);
  const peerSetting = peerNames.cert;
  // A single node may have a certificate that only its clients trust.
  const expectsNodes = settings.peers.length > 0 || settings.neverFounds || peerSetting !== "TLS_CERT";
  async function checkForNodes(files: TlsFiles): Promise<string> {
    const { chain, options, summary: ofFiles } = readCertificate(files, peerNames, warnings);
    const summary = ownHosts.length === 0 ? `${ofFiles}; host not compared` : ofFiles;
    if (ownHosts.length === 0 && expectsNodes) warnings.push(`${peerSetting}: ${hostNotCompared}`);
    const problem = hostProblem(chain, ownHosts) ?? (await trustProblem(options, files));
    if (problem === null) return summary;
    const text = `other nodes would reject the certificate in ${files.cert}: ${problem}`;
    if (expectsNodes) throw new Error(text);
    warnings.push(`${peerSetting}: ${text}`);
    return summary;
  }

  async function checkRights(path: string): Promise<string> {
    const file = readAccessFile(path, silent);
    file.stop();
    const rules = file.value();
    for (const fault of rules.faults) problems.add(`ACCESS_FILE: ${fault}`);
    warnings.push(...rules.warnings.map((warning) => `ACCESS_FILE: ${warning}`));
    const source = keySourceOf(rules);
    const keys = countUsable(source === null ? rules.keys : await fetchKeys(source, timeoutMs));
    if (source !== null && keys === 0) warnings.push(`ACCESS_FILE: jwt.keys_url: ${noKeyWarning}`);
    return [
      `; principals: ${rules.principals.length}`,
      `; anonymous clients: ${rules.anonymous === null ? "rejected" : "accepted"}`,
      rules.jwt === null ? "" : `; keys of ${rules.jwt.issuer}: ${keys}`,
    ].join("");
  }

  const forClients =
    tls === null ? "" : await attempt("TLS_CERT", () => readCertificate(tls, clientSettingNames, warnings).summary);
  const forNodes = peerTls === null ? "" : await attempt(peerSetting, () => checkForNodes(peerTls));
  const rights = accessFile === null ? "" : await attempt("ACCESS_FILE", () => checkRights(accessFile));
  if (joinTokenFile !== null) await attempt("JOIN_TOKEN_FILE", () => readToken(joinTokenFile));
  const protection = protectionOf(settings);
  return {
    lines: [
      `TLS for clients: ${protection.tls}${forClients}`,
      `TLS between nodes: ${protection.peerTls}${forNodes}`,
      `access rights: ${protection.accessRights}${rights}`,
      ...warnings.map((warning) => `warning: ${warning}`),
      ...(problems.size === 0 ? ["the configuration is valid"] : []),
    ],
    problems: [...problems],
  };
}

interface OwnCertificate {
  readonly chain: Chain;
  readonly options: SecureContextOptions;
  readonly summary: string;
}

/** Adds to `warnings`. Clients and nodes can have the same files. */
function readCertificate(files: TlsFiles, names: SettingNames, warnings: string[]): OwnCertificate {
  const certificates = openCertificates(files, names, silent);
  warnings.push(...certificates.warnings().filter((warning) => !warnings.includes(warning)));
  const options = certificates.options();
  const own = new X509Certificate(options.cert as string);
  const until = new Date(certificates.expiresAt()).toISOString();
  if (Date.parse(own.validFrom) > Date.now())
    throw new Error(`the certificate in ${files.cert} is not valid before ${own.validFrom}`);
  if (certificates.expiresAt() <= Date.now())
    throw new Error(`an authority in ${[files.cert, files.ca ?? []].flat().join(" or ")} has expired on ${until}`);
  return { chain: [own], options, summary: `; for ${hostsText([own])}; valid until ${until}` };
}

const hostsText = (chain: Chain): string => hostsOf(chain).join(", ") || "no host";

function hostProblem(chain: Chain, ownHosts: readonly string[]): string | null {
  const missing = ownHosts.find((host) => !isValidFor(chain, host));
  if (missing !== undefined) return `it must be valid for ${missing}, but it is for ${hostsText(chain)}`;
  return hostsOf(chain).length === 0 ? "it names no host as a DNS name or an IP address" : null;
}

/** Lets the node shake hands with itself in memory, so that OpenSSL verifies the certificate in both of its roles. */
function trustProblem(options: SecureContextOptions, { ca }: TlsFiles): Promise<string | null> {
  const [there, back] = [new PassThrough(), new PassThrough()];
  const lenient = { ...options, rejectUnauthorized: false };
  const verdict = (socket: TLSSocket, role: string): string | null =>
    socket.authorized
      ? null
      : `as a ${role}, it is not trusted by ${ca ?? "the authorities of Node.js"} (${socket.authorizationError})`;
  const asClient = new Promise<string | null>((resolve) => {
    createServer({ ...lenient, requestCert: true }, (socket) => resolve(verdict(socket, "client")))
      .on("tlsClientError", ({ message }) => resolve(message))
      .emit("connection", Duplex.from({ readable: there, writable: back }));
  });
  const asServer = new Promise<string | null>((resolve) => {
    const socket = Duplex.from({ readable: back, writable: there });
    const client: TLSSocket = connect({ ...lenient, socket, checkServerIdentity: () => undefined }, () =>
      resolve(verdict(client, "server")),
    ).on("error", ({ message }) => resolve(message));
  });
  return asServer.then((problem) => problem ?? asClient);
}

const fetchKeys = (source: KeySource, timeoutMs: number): Promise<JwtKeys> =>
  fetchKeySet(source, timeoutMs)
    .then(parseKeys)
    .catch(({ message }: Error) => {
      throw new Error(`jwt.keys_url: cannot fetch the keys from ${source.keys_url}: ${message}`);
    });
