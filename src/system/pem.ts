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
}

/** Throws an error if there is no certificate, or if one is damaged. Other blocks and text are left out. */
export function certificatesIn(text: string, path: string): PemCertificates {
  const pattern = /^(.*?)(-----BEGIN ((?:TRUSTED |X509 )?CERTIFICATE)-----[^-]*(?:-----END \3-----)?)/gm;
  const blocks = [...withLineBreaks(text).matchAll(pattern)];
  if (blocks.length === 0) throw new Error(`${path} contains no certificate in PEM format`);
  const certificates = blocks.map(([, before = "", block = ""], index) => {
    try {
      // It may be commented out, or joined to a comment.
      if (before.trim() !== "") throw new Error("there is other text before -----BEGIN on its line");
      return new X509Certificate(block);
    } catch (error) {
      throw new Error(`certificate ${index + 1} in ${path} is invalid: ${(error as Error).message}`);
    }
  });
  return { certificates, pem: blocks.map(([, , block]) => `${block}\n`).join("") };
}
