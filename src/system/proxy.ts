// Decides from the environment whether a client connects through a proxy, and opens the tunnel. The clients of all
// languages follow the same rule, see docs/internals/PROTOCOL.md.

import { request } from "node:http";
import { BlockList, isIP, type Socket } from "node:net";
import { unescape as percentDecoded } from "node:querystring";
import { authorityOf, familyOf, type HostAndPort, hostAndPortOf, isThisMachine } from "./hosts.ts";

export interface HttpProxy extends HostAndPort {
  /** The environment variable that names it. */
  readonly variable: string;
  /** The header `Proxy-Authorization`. */
  readonly authorization: string | null;
}

/** A variable that names no HTTP proxy. Its value may be secret. */
export interface InvalidProxy {
  readonly variable: string;
  readonly problem: string;
}

/** How a client reaches a server. Null: directly. */
export type Way = HttpProxy | InvalidProxy | null;

/** After this time, a proxy without an address has failed. */
export const proxyLookUpMsMax = 2_000;

type Environment = Readonly<Record<string, string | undefined>>;

const proxyVariables = ["grpc_proxy", "https_proxy", "HTTPS_PROXY", "http_proxy"];
const exceptionVariables = ["no_grpc_proxy", "no_proxy", "NO_PROXY"];

/** The ways in the order in which a client tries them. The last one is direct. */
export function waysTo(server: HostAndPort, environment: Environment = process.env): readonly Way[] {
  const textOf = (name: string): string => environment[name]?.trim() ?? "";
  const exceptions = (exceptionVariables.map(textOf).find(Boolean) ?? "").replace(/\s/g, "").toLowerCase();
  if (isThisMachine(server.host) || exceptions.split(",").some((entry) => matches(entry, server))) return [null];
  const texts = proxyVariables.map(textOf);
  const variables = proxyVariables.filter((name, place) => textOf(name) && texts.indexOf(textOf(name)) === place);
  return [...variables.map((name) => proxyIn(name, textOf(name))), null];
}

function proxyIn(variable: string, value: string): HttpProxy | InvalidProxy {
  const text = value.includes("://") ? value : `http://${value}`;
  const url = URL.canParse(text) ? new URL(text) : null;
  // An @ behind the host shows that a password with / or # was mistaken for the port.
  if (url?.protocol !== "http:" || url.port === "0" || `${url.pathname}${url.search}${url.hash}`.includes("@"))
    return { variable, problem: "it must have the form http://[user:password@]host[:port]" };
  const user = Buffer.from(percentDecoded(`${url.username}:${url.password}`)).toString("base64");
  const authorization = url.username + url.password === "" ? null : `Basic ${user}`;
  return { ...hostAndPortOf(`${url.hostname}:${url.port || 80}`), variable, authorization };
}

function matches(entry: string, { host, port }: HostAndPort): boolean {
  const hasPort = isIP(entry) === 0 && /:\d+$/.test(entry);
  const pattern = hostAndPortOf(hasPort ? entry : `${entry}:${port}`);
  if (pattern.port !== port) return false;
  if (pattern.host === "*") return true;
  if (isIP(host) !== 0) return isInRange(host, pattern.host);
  const domain = pattern.host.replace(/^\*?\.|\.$/g, "");
  return domain !== "" && `.${host.toLowerCase().replace(/\.$/, "")}`.endsWith(`.${domain}`);
}

/** `range` is an address, or a range in CIDR notation. Any other text contains no address. */
function isInRange(address: string, range: string): boolean {
  const [, first = "", prefix] = /^([^/]*)(?:\/(\d+))?$/.exec(range) ?? [];
  const bits = isIP(first) === 4 ? 32 : 128;
  if (isIP(first) === 0 || Number(prefix ?? bits) > bits) return false;
  const list = new BlockList();
  list.addSubnet(first, Number(prefix ?? bits), familyOf(first));
  return list.check(address, familyOf(address));
}

/** For messages. */
export function shownWay(way: Way): string {
  if (way === null) return "directly";
  return `through the proxy ${"problem" in way ? `in ${way.variable}` : `${authorityOf(way)} (${way.variable})`}`;
}

/** Each cause is a way that has failed, and its problem. */
export const fallbackWarning = (endpoint: string, causes: readonly string[], way: Way): string =>
  `cannot connect to ${endpoint} ${causes.join("; nor ")}; connecting ${shownWay(way)} instead`;

/** Asks the proxy at the other end of the socket to connect it with the server (RFC 9110 §9.3.6). */
export const openTunnel = (socket: Socket, server: HostAndPort, { authorization }: HttpProxy): Promise<void> =>
  new Promise((resolve, reject) => {
    const path = authorityOf(server);
    const headers = { host: path, ...(authorization !== null && { "proxy-authorization": authorization }) };
    request({ method: "CONNECT", path, headers, createConnection: () => socket })
      .on("error", reject)
      .on("connect", ({ statusCode = 0 }, _, firstBytes) => {
        if (statusCode < 200 || statusCode > 299)
          return reject(new Error(`the proxy responds with status ${statusCode}`));
        if (firstBytes.length > 0) socket.unshift(firstBytes);
        resolve();
      })
      .end();
  });
