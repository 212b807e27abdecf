// The entries of the access file that revoke a certificate. A mistyped one would leave a stolen key valid, so an entry
// that looks like a revocation either works or is an error.

export const revocationPrefix = "revoked:";

export const looksLikeRevocation = (entry: string): boolean =>
  /^[\s\p{C}]*(revo(ked?|cation)[\s\p{C}]*[:=：]|revoked\s)/iu.test(entry);

/** What follows the prefix if it is something else than one common name. */
const mistakes: readonly (readonly [pattern: RegExp, problem: string])[] = [
  [/^\s|\s$|[\p{Cc}\p{Cf}\p{Cs}\uFFFD]/u, "the name has white space around it, or an invisible character"],
  [/^(\/?CN ?=|DNS:|URI:)/i, "write the common name alone, without CN=, DNS: or URI:"],
  [/:\/\/|^urn:/i, "a URI cannot be revoked, only the common name of its certificate"],
  [/[,;]|revoked:/i, "each common name needs an entry of its own"],
  // A certificate can have the name *.example.com.
  [/(?!^\*\.)\*/, "* is no wildcard, so each common name needs an entry of its own"],
];

type Revocation = { commonName: string; problem?: never } | { commonName?: never; problem: string };

/** `list` is the field of the principal that has the entry. */
export function readRevocation(list: string, entry: string): Revocation {
  if (list !== "certificates") return { problem: `only certificates can be revoked; remove the entry from ${list}` };
  const name = entry.slice(revocationPrefix.length);
  if (!entry.toLowerCase().startsWith(revocationPrefix) || name === "")
    return { problem: `revokes nothing: write ${revocationPrefix} and then a common name, as in "revoked:node-3"` };
  const quoted = /^'([^']+)'$|^"([^"]+)"$/.exec(name);
  if (quoted !== null) return { commonName: (quoted[1] ?? quoted[2]) as string };
  const mistake = mistakes.find(([pattern]) => pattern.test(name));
  if (mistake === undefined) return { commonName: name };
  return { problem: `revokes nothing: ${mistake[1]}; if this text is the common name, write revoked:'NAME'` };
}
