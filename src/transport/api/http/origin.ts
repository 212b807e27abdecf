// Rejects requests of foreign web pages. A page from any site can send requests to every address that the browser
// reaches, for instance to a node on the developer's machine. Other programs are not affected: they do not send these
// headers.

import type { IncomingHttpHeaders } from "node:http";

/**
 * Why a request is rejected; null if it is allowed.
 *
 * Browsers send `Origin` with every request that can change something, so it must equal the requested host. A page can
 * also point its own name to the node's address (DNS rebinding), and then the two are equal. So a browser must use an
 * IP address, a name that cannot be registered publicly, or, over TLS, a name in the node's own certificate.
 */
export function foreignPageProblem(
  headers: IncomingHttpHeaders,
  allowed: ReadonlySet<string>,
  isCertified?: (name: string) => boolean,
): string | null {
  const { host = "", origin } = headers;
  if (origin !== undefined) {
    const originHost = hostOf(origin);
    if (allowed.has(originHost)) return null;
    if (originHost !== host) return `requests from web pages of ${origin} are not allowed; add it to HTTP_ORIGINS`;
  }
  const isBrowser = origin !== undefined || "sec-fetch-site" in headers || namesBrowser(headers["user-agent"] ?? "");
  if (!isBrowser || isPrivate(host) || allowed.has(host)) return null;
  if (!origin?.startsWith("http:") && isCertified?.(host.replace(/\.?(:\d+)?$/, ""))) return null;
  return `browser requests to the host ${host} are not allowed; add its origin to HTTP_ORIGINS`;
}

/**
 * Without TLS, a browser sends neither of the other headers with a GET. Some programs begin their name as browsers do:
 * PowerShell, and those that call themselves compatible, such as WinHTTP and many monitoring services.
 */
const namesBrowser = (userAgent: string): boolean =>
  userAgent.startsWith("Mozilla/") &&
  !/PowerShell\/|^Mozilla\/[\d.]+[ +]?\(compatible; ?(?! |MSIE|Konqueror)/.test(userAgent);

/** An origin without its scheme; "" for an opaque one. */
export const hostOf = (origin: string): string => /^https?:\/\/([^/]+)$/.exec(origin)?.[1] ?? "";

/** An IP address, a name without a dot, or one below a domain that does not exist in public. */
const isPrivate = (host: string): boolean =>
  /^(\[[\da-f:.]+\]|\d+(\.\d+){3}|[^.:[\]]+|.+\.(localhost|local|internal|test))\.?(:\d+)?$/i.test(host);
