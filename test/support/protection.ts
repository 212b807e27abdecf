// A node with TLS and an access file, and two ways in which clients can prove who they are.

import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { KeyPair } from "./certificates.ts";
import { newAuthority, writeCertificates } from "./certificates.ts";

type Env = Readonly<Record<string, string>>;

/** Writes all files to `directory`. Returns the environment of the node, and those of its clients. */
export function protect(
  directory: string,
  token = "lockmgr_secret",
  clientKeys?: KeyPair,
): { readonly node: Env; readonly token: Env; readonly certificate: Env } {
  const authority = newAuthority();
  const names = { ips: ["127.0.0.1"], dns: ["locks.example.com", "node.lockmgr.internal"] };
  const node = writeCertificates(join(directory, "node"), authority.issue(names), authority);
  const client = writeCertificates(
    join(directory, "client"),
    authority.issue({ dns: ["client"], keys: clientKeys }),
    authority,
  );
  const tokens = [`sha256:${createHash("sha256").update(token).digest("hex")}`];
  const accessFile = join(directory, "access.json");
  const principals = { client: { tokens, certificates: ["client"], manage: [""] } };
  writeFileSync(accessFile, JSON.stringify({ principals }));
  const ca = String(node.ca);
  return {
    node: { TLS_CERT: node.cert, TLS_KEY: node.key, TLS_CA: ca, ACCESS_FILE: accessFile },
    token: { LOCKMGR_CA: ca, LOCKMGR_TOKEN: token },
    certificate: { LOCKMGR_CA: ca, LOCKMGR_CERT: client.cert, LOCKMGR_KEY: client.key },
  };
}
