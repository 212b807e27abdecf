// What a connection needs: the certificates for TLS, and the token that proves who the client is. Files are read for
// every new connection, so that renewed ones are used without a restart.

import type { SecureContext } from "node:tls";
import { type Client, type ClientOptions, Metadata } from "@grpc/grpc-js";
import { defaultAuthorities } from "../../system/authorities.ts";
import { openChannel } from "../../system/channel.ts";
import { authorityOf, hostAndPortOf, isThisMachine } from "../../system/hosts.ts";
import type { HttpProxy } from "../../system/proxy.ts";
import { certificatesIn, secureContextIn, tokenIn } from "../arguments/secrets.ts";
import { usesTls } from "../arguments/setting.ts";
import { invalid } from "../arguments/validation.ts";
import type { Route } from "../keeper/state.ts";
import type { Security } from "../threads/messages.ts";

/** A plain gRPC client, and the metadata for its calls. */
export interface NodeClient {
  readonly client: Client;
  readonly metadata: Metadata;
  /** The host and port that its calls name. */
  readonly authority: string;
}

/** Throws an error that names the option or the variable if a file cannot be read, or something is invalid. */
export function nodeClientFor(
  { endpoint, address = "" }: Route,
  proxy: HttpProxy | null,
  security: Security,
  options: ClientOptions,
  abandoned?: AbortSignal,
): NodeClient {
  const server = hostAndPortOf(endpoint);
  const metadata = new Metadata();
  if (security.token !== null) metadata.set("authorization", `Bearer ${tokenIn(security.token)}`);
  const secureContext = usesTls(endpoint, security) ? secureContextOf(security) : null;
  // A name server can give any address to a name that means this machine.
  if (security.token !== null && secureContext === null && !endpoint.startsWith("http://") && !isThisMachine(address)) {
    throw invalid(`a token must not be sent to ${endpoint} without encryption: ${address} is not this machine`);
  }
  const client = openChannel({ server, proxy, address, secureContext }, options, abandoned);
  return { client, metadata, authority: authorityOf(server) };
}

/** It takes long to parse all authorities of the system. */
let last: { readonly texts: string; readonly context: SecureContext } | undefined;

function secureContextOf(security: Security): SecureContext {
  const parts = certificatesIn(security);
  const texts = JSON.stringify(parts);
  if (last?.texts !== texts) {
    last = { texts, context: secureContextIn(security, { ...parts, ca: parts.ca ?? defaultAuthorities() }) };
  }
  return last.context;
}
