// Connects commands to the service through the SDK, which is loaded only when a command needs it.

import { hostname, userInfo } from "node:os";
import type { Client, ConnectOptions } from "../client/index.ts";
import { usageError } from "./exit.ts";

/** Options that every command has. */
export interface GlobalOptions {
  readonly endpoints: string;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly tokenFile?: string;
  readonly json?: true;
  readonly connectTimeoutMs?: number;
}

type SecurityOptions = Pick<ConnectOptions, "tls" | "token" | "tokenFile">;

/** The default GRPC_PORT of a node on this machine. */
export const defaultEndpoints = "127.0.0.1:9090";

export function endpointsOf({ endpoints }: GlobalOptions): string[] {
  // Before the list is split, because a password can contain a comma.
  if (endpoints.includes("@"))
    throw usageError("--endpoints must not contain a user name or password; use --token-file or LOCKMGR_TOKEN");
  const list = (endpoints === "" ? defaultEndpoints : endpoints)
    .split(",")
    .map((part) => part.trim())
    .filter((part) => part !== "");
  if (list.length === 0) throw usageError("--endpoints must name at least one host:port");
  return list;
}

/** The certificates and the token. Empty environment variables count as not set. */
export function securityOptions({ ca, cert, key, tokenFile }: GlobalOptions): SecurityOptions {
  const { LOCKMGR_TOKEN: token, LOCKMGR_TOKEN_FILE: fileFromEnvironment } = process.env;
  // An option takes precedence over the environment.
  if (token && tokenFile && tokenFile === fileFromEnvironment) {
    throw usageError("set either LOCKMGR_TOKEN or LOCKMGR_TOKEN_FILE, not both");
  }
  const files = { ...(ca && { caFile: ca }), ...(cert && { certFile: cert }), ...(key && { keyFile: key }) };
  const tls = Object.keys(files).length === 0 ? {} : { tls: files };
  return tokenFile ? { ...tls, tokenFile } : { ...tls, ...(token && { token }) };
}

/** A lock can outlast this process, so a process id would not help to find the owner. */
export function defaultOwner(): string {
  try {
    return `${userInfo().username}@${hostname()}`;
  } catch {
    // The user of a container often has no name.
    return `${process.getuid?.()}@${hostname()}`;
  }
}

/** The arguments for `connect` of the SDK. */
export const connectArguments = (shared: GlobalOptions, options: ConnectOptions): [string[], ConnectOptions] => [
  endpointsOf(shared),
  {
    owner: defaultOwner(),
    followLeader: false,
    ...(shared.connectTimeoutMs !== undefined && { connectTimeoutMs: shared.connectTimeoutMs }),
    ...securityOptions(shared),
    ...options,
  },
];

let hasWaited: Promise<void> | undefined;

export async function connectTo(shared: GlobalOptions, options: ConnectOptions = {}): Promise<Client> {
  hasWaited ??= Promise.resolve();
  const { connect } = await import("../client/index.ts");
  return connect(...connectArguments(shared, options));
}

/**
 * With `--connect-timeout`, calls without a session wait for the service as the SDK does, once for the whole command.
 * If it does not come, each call reports its own error.
 */
export async function untilServing(shared: GlobalOptions): Promise<void> {
  if (shared.connectTimeoutMs === undefined) return;
  hasWaited ??= withClient(shared, {}, async () => undefined).catch(() => undefined);
  await hasWaited;
}

/**
 * Calls `use` with a client, and closes the client afterwards. The client has no lease, so that a command can read and
 * repair while the service refuses new leases.
 */
export async function withClient<Result>(
  shared: GlobalOptions,
  options: ConnectOptions,
  use: (client: Client) => Promise<Result>,
): Promise<Result> {
  const client = await connectTo(shared, { ...options, lease: false });
  try {
    return await use(client);
  } finally {
    await client.close();
  }
}
