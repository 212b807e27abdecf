// Reads and checks the token and the certificates of a client. An error names the option, and never contains a secret.

import { createPrivateKey, X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext, type SecureContextOptions } from "node:tls";
import { withLineBreaks } from "../../system/pem.ts";
import { readText, withoutMark } from "../../system/text-files.ts";
import type { Security, Setting, Source } from "../threads/messages.ts";
import { usesTls } from "./setting.ts";
import { invalid } from "./validation.ts";

/** Throws what the first connection would find. */
export function checkSecrets({ endpoints, security }: Setting): void {
  if (security.token !== null) tokenIn(security.token);
  if (endpoints.some((endpoint) => usesTls(endpoint, security))) secureContextIn(security, certificatesIn(security));
}

export function tokenIn(source: Source): string {
  const token = textOf(source).trim();
  if (!/^[!-~]+$/.test(token)) throw invalid(`${source.option} must contain one token of ASCII characters`);
  return token;
}

export function certificatesIn({ ca, cert, key }: Security): SecureContextOptions {
  const path = process.env.GRPC_DEFAULT_SSL_ROOTS_FILE_PATH;
  const roots = ca ?? (path ? { option: "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", path } : null);
  return {
    ca: pemIn(roots, "certificate", (text) => new X509Certificate(text)),
    key: pemIn(key, "private key", createPrivateKey),
    cert: pemIn(cert, "certificate", (text) => new X509Certificate(text)),
  };
}

export function secureContextIn({ cert, key }: Security, certificates: SecureContextOptions): SecureContext {
  try {
    return createSecureContext({ ...certificates, ciphers: process.env.GRPC_SSL_CIPHER_SUITES });
  } catch (error) {
    throw invalid(`${cert?.option} and ${key?.option} do not belong together: ${(error as Error).message}`);
  }
}

function pemIn(source: Source | null, what: string, parse: (text: string) => unknown): string | undefined {
  if (source === null) return undefined;
  const text = withLineBreaks(textOf(source));
  try {
    parse(text);
  } catch {
    throw invalid(`${source.option} must contain a ${what} in PEM format${"path" in source ? `: ${source.path}` : ""}`);
  }
  return text;
}

function textOf(source: Source): string {
  if ("text" in source) return withoutMark(source.text);
  try {
    return readText(source.path);
  } catch (error) {
    throw invalid(`cannot read ${source.option}: ${(error as Error).message}`);
  }
}
