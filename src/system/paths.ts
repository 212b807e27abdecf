// Paths that were written for a shell, but have not passed through one: `docker --env-file`, systemd and Kubernetes
// leave quotes, `~` or `$HOME` in a value. Such a path is understood or refused, and never creates a folder named `~`.

import { join } from "node:path";
import { quoted, unquoted } from "./quotes.ts";

export type ResolvedPath = { readonly text: string; readonly warning?: string } | { readonly problem: string };

export function resolvePath(text: string, env: NodeJS.ProcessEnv, exists: (path: string) => boolean): ResolvedPath {
  const meant = meaningOf(text, env);
  if (("text" in meant && meant.text === text) || !exists(text)) return meant;
  // A node may have stored its data there. With the path that was meant, it would start without them.
  const remedy = "move it to the path that you mean while the node is stopped, and set that path";
  return { text, warning: `${quoted(text)} is taken literally, because a file or folder has this name; ${remedy}` };
}

export function meaningOf(text: string, env: NodeJS.ProcessEnv): ResolvedPath {
  const bare = unquoted(text);
  const refuse = (cause: string): ResolvedPath => ({ problem: `${quoted(text)} ${cause}` });
  if (/^["'`\u201c\u201d\u2018\u2019]|^[^"'\u201c\u2018]*["'\u201d\u2019]$/.test(bare))
    return refuse("has a quote that does not enclose the path; write it without quotes");
  if (bare === text && /\s#(\s|$)/.test(text)) return refuse("contains a comment; put the comment on its own line");
  if (/(^|[/\\])\$[A-Za-z_]|\$[{(]|^%\w+%/.test(bare))
    return refuse("contains a variable that no shell has replaced; write the full path");
  if (!bare.startsWith("~")) return { text: bare };
  if (!/^~([/\\]|$)/.test(bare)) return refuse("begins with the home directory of another user; write the full path");
  const home = env.HOME || env.USERPROFILE;
  return home ? { text: join(home, bare.slice(1)) } : refuse("begins with ~, but HOME is not set; write the full path");
}
