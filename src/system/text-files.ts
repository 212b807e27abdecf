// Decodes the files that users write. Editors and shells on Windows begin them with a byte order mark, and Windows
// PowerShell writes UTF-16.

import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";

const isUtf16 = (bytes: Buffer): boolean => ["fffe", "feff"].includes(bytes.toString("hex", 0, 2));

/** The text without its byte order mark. Without a mark, the bytes are UTF-8. */
export function textFrom(bytes: Buffer): string {
  if (!isUtf16(bytes)) return withoutMark(bytes.toString());
  const units = Buffer.from(bytes.subarray(2, bytes.length - (bytes.length % 2)));
  return withoutMark((bytes[0] === 0xfe ? units.swap16() : units).toString("utf16le"));
}

/** The numbers of the lines in which `textFrom` replaces bytes, because they are not UTF-8. */
export function linesNotInUtf8(bytes: Buffer): number[] {
  const lines = isUtf16(bytes) ? [] : bytes.toString("latin1").split("\n");
  return lines.flatMap((line, index) => (isUtf8(Buffer.from(line, "latin1")) ? [] : index + 1));
}

/** Files that were joined, such as the certificates of a chain, have a mark at the start of each. */
export const withoutMark = (text: string): string => text.replace(/^\uFEFF+/gm, "");

export const readText = (path: string): string => textFrom(readFileSync(path));

/** Throws an error, which never contains the token, if a header cannot carry it. */
export function readToken(path: string): string {
  const token = readText(path).trim();
  if (/[^ -~]/.test(token)) throw new Error(`${path} must contain one token of ASCII characters`);
  return token;
}
