// Quotes around the value of a setting: those that a message adds, and those that no shell has removed.

import { withoutSecrets } from "./secrets.ts";

/** Secrets are hidden first, because a shortened URL may no longer reveal its password as one. */
export function quoted(value: string): string {
  const text = withoutSecrets(value);
  return JSON.stringify(text.length > 80 ? `${text.slice(0, 77)}…` : text);
}

/** The text without a pair of quotes around it, which `docker --env-file` and others leave in a value. */
export function unquoted(text: string): string {
  const parts = /^(?:"([^"]*)"|'([^']*)'|\u201c([^\u201d]*)\u201d|\u2018([^\u2019]*)\u2019)$/.exec(text);
  return parts === null ? text : parts.slice(1).join("").trim();
}
