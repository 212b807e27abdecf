// Shows names and texts that other users chose: escaped, so that they cannot control the terminal, and shortened.

import { withoutSecrets } from "../system/secrets.ts";

/** Characters that control a terminal, are invisible, change the direction of text or break a line. */
export const controlCharacters = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

/** The text on one line, with control characters escaped. */
export const escaped = (text: string): string =>
  text.replace(controlCharacters, (character) =>
    character === "\n" ? "\\n" : character === "\t" ? "\\t" : `\\u{${(character.codePointAt(0) ?? 0).toString(16)}}`,
  );

/** Never ends within a surrogate pair. */
export const truncated = (text: string, max: number): string =>
  text.length <= max ? text : `${text.slice(0, max - 1).replace(/\p{Surrogate}$/u, "")}…`;

/** The end of a message about a holder. Secrets are hidden first, because a part of one would not be recognized. */
export const metadataNote = (metadata: string): string =>
  metadata === "" ? "" : `; holder's metadata: "${truncated(escaped(withoutSecrets(metadata)), 80)}"`;
