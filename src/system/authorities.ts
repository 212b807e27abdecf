// The certificate authorities that are trusted when none are given: those of the system and those of Node.js. Node.js
// itself reads those of the system only with a flag.

import { existsSync, readdirSync } from "node:fs";
import { delimiter, join } from "node:path";
import { getCACertificates } from "node:tls";
import { readText } from "./text-files.ts";

/** Of Debian and Alpine, Red Hat, SUSE, and macOS and the BSDs. */
const usualBundles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

let known: string[] | undefined;

/** In PEM format. Each thread reads them once. */
export function defaultAuthorities(): string[] {
  known ??= readAuthorities();
  return known;
}

function readAuthorities(): string[] {
  const { SSL_CERT_FILE: file, SSL_CERT_DIR: directories, NODE_EXTRA_CA_CERTS: extra } = process.env;
  const paths = [
    file || usualBundles.find(existsSync),
    ...(directories || "/etc/ssl/certs")
      .split(delimiter)
      .flatMap((directory) => ifReadable(() => readdirSync(directory).map((name) => join(directory, name)))),
    extra,
  ];
  const texts = [
    ...getCACertificates("default"),
    // This also knows the stores of Windows and macOS.
    ...getCACertificates("system"),
    ...paths.flatMap((path) => (path ? ifReadable(() => [readText(path)]) : [])),
  ];
  const blocks = texts.flatMap(
    (text) => text.match(/-----BEGIN ((?:TRUSTED )?CERTIFICATE)-----[^-]+-----END \1-----/g) ?? [],
  );
  // Most are in several places, and OpenSSL takes long to parse each.
  return [...new Map(blocks.map((block) => [block.replace(/\s/g, ""), block])).values()];
}

/** Like OpenSSL, skips what is missing or is no file. */
function ifReadable(read: () => string[]): string[] {
  try {
    return read();
  } catch {
    return [];
  }
}
