// Prepares the text of clients for display: names, reasons and metadata.

/**
 * Control and format characters, which are invisible or reorder the text around them. White space stays, and so do the
 * two joiners, which emoji and several scripts need.
 */
const invisible = /(?![\t\n\r]|\u200c|\u200d)[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;

const escapeOf = (characters: string): string =>
  characters.replace(/./gs, (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** Replaces invisible characters by their escapes in JSON. */
export const visible = (text: string): string => text.replace(invisible, escapeOf);

const misleading = new RegExp(
  [
    // A browser drops outer spaces, joins repeated ones, and shows other blank characters like a space.
    /^ +| +$| {2,}|[^\S ]|\u2800/u,
    // Joiners and variation selectors have a meaning only after an emoji, or a letter of some scripts.
    /(?<![\p{L}\p{M}\p{Emoji}])\p{DI}|(?<=[\p{ASCII}\p{Script=Latin}])\p{DI}+/u,
    /(?!\p{Join_Control}|\p{Variation_Selector})[\p{DI}\p{Cc}\p{Cf}]/u,
    // Text that looks like an escape.
    /\\(?=u[0-9a-f]{4})/u,
  ]
    .map(({ source }) => source)
    .join("|"),
  "gu",
);

/** Escapes more than `visible`, so that the name of a lock or a client cannot pass for another. Apply it only once. */
export const visibleName = (name: string): string => name.replace(misleading, escapeOf);

/** Half of a surrogate pair is no character, and no URL can have it. */
const escapes = /\\ud[89ab][0-9a-f]{2}\\ud[c-f][0-9a-f]{2}|\\u(?!d[89a-f])[0-9a-f]{4}/g;

/** The inverse of `visibleName`. */
export const nameOfVisible = (text: string): string => text.replace(escapes, (found) => JSON.parse(`"${found}"`));

/**
 * The names and values of metadata that is a JSON object. Null for other text, and if parsing would lose something,
 * such as a repeated name or the digits of a long number.
 */
export function fieldsOf(metadata: string): [name: string, value: string][] | null {
  if (!/^\s*\{\s*"/.test(metadata)) return null;
  const compact = (json: string): string => json.replace(/\s/g, "");
  try {
    const parsed: object = JSON.parse(metadata);
    if (compact(JSON.stringify(parsed)) !== compact(metadata)) return null;
    return Object.entries(parsed).map(([name, value]) => [
      name,
      typeof value === "string" ? value : JSON.stringify(value),
    ]);
  } catch {
    return null;
  }
}
