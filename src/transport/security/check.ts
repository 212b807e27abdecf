// `--check`: reads the certificates, the access file and the keys of the issuer as a node does, and says what is on.
// It opens no port, and does not touch the data directory.

import { X509Certificate } from "node:crypto";
import { pino } from "pino";
import { accessWarnings, protectionOf } from "../../config/addresses.ts";
import type { SettingsToCheck } from "../../config/parse.ts";
import type { TlsFiles } from "../../config/settings.ts";
import { StartError } from "../../host/io-actor.ts";
import { readToken } from "../../system/text-files.ts";
import { keySourceOf, readAccessFile } from "./access.ts";
import { clientSettingNames, openCertificates, peerSettingNames, type SettingNames } from "./certificates.ts";
import { type Candidate, expectsNodes, faultsForNodes, hostsText, revocationFault, timeFault } from "./fitness.ts";
import { defaultFetchTimes, fetchKeySet, type KeySource } from "./issuer-keys.ts";
import { countUsable, type JwtKeys, noKeyWarning, parseKeys } from "./jwt.ts";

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
  let ofNode: X509Certificate | undefined;
  async function checkForNodes(files: TlsFiles): Promise<string> {
    const certificate = readCertificate(files, peerNames, warnings);
    ofNode = certificate.own;
    if (ownHosts.length === 0 && expectsNodes(settings)) warnings.push(`${peerSetting}: ${hostNotCompared}`);
    const { host, trust } = await faultsForNodes(certificate, files, ownHosts);
    const fault = host ?? trust;
    if (fault && expectsNodes(settings)) throw new Error(fault);
    if (fault) warnings.push(`${peerSetting}: ${fault}`);
    return ownHosts.length === 0 ? `${certificate.summary}; host not compared` : certificate.summary;
  }

  async function checkRights(path: string): Promise<string> {
    const file = readAccessFile(path, silent);
    file.stop();
    const rules = file.value();
    for (const fault of rules.faults) problems.add(`ACCESS_FILE: ${fault}`);
    const revocation = ofNode && peerTls && revocationFault(ofNode, peerTls, rules.revoked);
    if (revocation) problems.add(`${peerSetting}: ${revocation}`);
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

interface OwnCertificate extends Candidate {
  readonly summary: string;
}

/** Adds to `warnings`. Clients and nodes can have the same files. */
function readCertificate(files: TlsFiles, names: SettingNames, warnings: string[]): OwnCertificate {
  const certificates = openCertificates(files, names, silent);
  warnings.push(...certificates.warnings().filter((warning) => !warnings.includes(warning)));
  const options = certificates.options();
  const candidate = { own: new X509Certificate(options.cert as string), options, expiresAt: certificates.expiresAt() };
  const fault = timeFault(candidate, files);
  if (fault !== null) throw new Error(fault);
  const until = new Date(candidate.expiresAt).toISOString();
  return { ...candidate, summary: `; for ${hostsText(candidate.own)}; valid until ${until}` };
}

const fetchKeys = (source: KeySource, timeoutMs: number): Promise<JwtKeys> =>
  fetchKeySet(source, timeoutMs)
    .then(parseKeys)
    .catch(({ message }: Error) => {
      throw new Error(`jwt.keys_url: cannot fetch the keys from ${source.keys_url}: ${message}`);
    });
