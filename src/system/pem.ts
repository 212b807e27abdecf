// Reads PEM files as people join them. OpenSSL stops without an error at the first block that it cannot read, so it
// must get the blocks that were checked, and never the text of the file.

import { X509Certificate } from "node:crypto";
import { withoutMark } from "./text-files.ts";

/** `cat` joins two files on one line if the first has no final line break. */
export const withLineBreaks = (text: string): string =>
  withoutMark(text.replace(/-----END [A-Z0-9 ]+-----(?![\r\n])/g, "$&\n"));

export interface PemCertificates {
  readonly certificates: readonly X509Certificate[];
  /** Exactly these certificates, with the trust settings that they have in the file. */
  readonly pem: string;
  /** Why the others are left out. */
  readonly skipped: readonly string[];
}

/**
 * Throws an error if no certificate is left, or if one is damaged and must not be skipped. Other blocks and text are
 * left out.
 */
export function certificatesIn(text: string, path: string, { skipsDamaged = false } = {}): PemCertificates {
  const pattern = /^(.*?)(-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]*(?:-----END \3-----)?)/gm;
  const blocks = [
    ...withLineBreaks(text)
      .replace(/^[ \t]+/gm, "")
      .matchAll(pattern),
  ];
  const certificates: X509Certificate[] = [];
  const skipped: string[] = [];
  let pem = "";
  for (const [index, [, before, block = ""]] of blocks.entries()) {
    const name = `certificate ${index + 1} in ${path}`;
    if (before !== "") {
      skipped.push(`${name} counts as commented out: there is other text before -----BEGIN on its line`);
      continue;
    }
    try {
      certificates.push(new X509Certificate(block));
      pem += `${block}\n`;
    } catch (error) {
      const problem = `${name} is invalid: ${(error as Error).message}`;
      if (!skipsDamaged) throw new Error(problem);
      skipped.push(problem);
    }
  }
  if (pem === "") throw new Error(skipped[0] ?? `${path} contains no certificate in PEM format`);
  return { certificates, pem, skipped };
}
