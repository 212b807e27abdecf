// Fetches the public keys of an issuer of JSON Web Tokens, and keeps them in memory. Each I/O thread does this for
// itself. A fetch that fails changes nothing: the last keys stay in use.
//
// The fetch uses no proxy, follows no redirect, and reads `ca_file` and `token_file` anew each time. A node can start
// while the issuer is unreachable. An empty key set withdraws all keys.

import { get as httpGet, type IncomingMessage } from "node:http";
import { get as httpsGet, type RequestOptions } from "node:https";
import { setTimeout as pause } from "node:timers/promises";
import { createSecureContext, type SecureContext } from "node:tls";
import type { Logger } from "pino";
import { defaultAuthorities } from "../../system/authorities.ts";
import { installedVersion } from "../../system/installation.ts";
import { lookUp, lookupOption } from "../../system/names.ts";
import { certificatesIn } from "../../system/pem.ts";
import { readText, readToken, textFrom } from "../../system/text-files.ts";
import { countUsable, type JwtKeys, noKeyWarning, parseKeys } from "./jwt.ts";

/** As in the access file. */
export interface KeySource {
  readonly keys_url: string;
  readonly ca_file?: string | undefined;
  readonly token_file?: string | undefined;
}

export interface IssuerKeys {
  readonly keys: () => JwtKeys;
  /** Whether a fetch succeeds that begins after this call. False at once if too many callers wait. */
  readonly refresh: () => Promise<boolean>;
  /** Whether the last fetch has failed. */
  readonly hasFailed: () => boolean;
  readonly stop: () => void;
}

/** Tests use other times. */
export interface FetchTimes {
  /** Between two fetches if no token needs one. A key that the issuer has withdrawn is accepted for this long. */
  readonly refreshMs: number;
  /** The same after a failure. */
  readonly retryMs: number;
  /** The least time between two fetches, because everyone can send a token with an unknown key. */
  readonly pauseMs: number;
  readonly timeoutMs: number;
}

export const defaultFetchTimes: FetchTimes = { refreshMs: 300_000, retryMs: 10_000, pauseMs: 2_000, timeoutMs: 5_000 };

const bytesMax = 1024 * 1024;
export const waitingMax = 1_000;

interface Options {
  readonly log: Logger;
  readonly times: FetchTimes;
  /** In use until a fetch succeeds. */
  readonly former: JwtKeys;
  readonly onChange: () => void;
}

export function openIssuerKeys(source: KeySource, { log, times, former, onChange }: Options): IssuerKeys {
  const stopped = new AbortController();
  let current: { readonly text: string; readonly keys: JwtKeys } = { text: "", keys: former };
  let problem: string | null = null;
  /** The callers that wait for the next fetch. */
  let waiting: ((isFetched: boolean) => void)[] = [];
  let isBusy = false;
  let timer: NodeJS.Timeout | undefined;

  async function update(): Promise<void> {
    const before = current;
    try {
      const text = await fetchKeySet(source, times.timeoutMs, stopped.signal);
      const keys = text === current.text && text !== "" ? null : parseKeys(text);
      if (keys !== null) current = { text, keys };
      if (keys !== null || problem !== null) log.info({ url: source.keys_url }, "the keys of the issuer are in use");
      if (keys !== null && countUsable(keys) === 0) log.warn({ url: source.keys_url }, noKeyWarning);
      problem = null;
    } catch (error) {
      const { message: reason } = error as Error;
      if (reason !== problem && !stopped.signal.aborted)
        log.error({ url: source.keys_url, reason }, "cannot fetch the keys of the issuer; the former ones stay in use");
      problem = reason;
    }
    if (current !== before && !stopped.signal.aborted) onChange();
  }

  async function run(): Promise<void> {
    if (isBusy) return;
    isBusy = true;
    clearTimeout(timer);
    do {
      const served = waiting;
      waiting = [];
      await update();
      for (const resolve of served) resolve(problem === null);
      await pause(times.pauseMs, undefined, { signal: stopped.signal }).catch(() => undefined);
    } while (waiting.length > 0);
    isBusy = false;
    if (!stopped.signal.aborted) timer = setTimeout(run, problem === null ? times.refreshMs : times.retryMs).unref();
  }

  void run();
  return {
    keys: () => current.keys,
    refresh: () =>
      new Promise((resolve) => {
        if (waiting.length >= waitingMax || stopped.signal.aborted) return resolve(false);
        waiting.push(resolve);
        void run();
      }),
    hasFailed: () => problem !== null,
    stop: () => {
      stopped.abort();
      clearTimeout(timer);
    },
  };
}

let ofSystem: SecureContext | undefined;

/** Parsing all authorities blocks the thread, and every client can cause a fetch. */
function systemContext(): SecureContext {
  ofSystem ??= createSecureContext({ ca: defaultAuthorities() });
  return ofSystem;
}

/** The text at the address. It follows no redirect, which could lead the token elsewhere. Rejects with the reason. */
export async function fetchKeySet(source: KeySource, timeoutMs: number, signal?: AbortSignal): Promise<string> {
  const url = new URL(source.keys_url);
  const isSecure = url.protocol === "https:";
  // Kubernetes replaces both files while the node runs. A damaged authority matters only if the issuer needs it.
  const { ca_file: caFile } = source;
  const trusted = caFile === undefined ? null : certificatesIn(readText(caFile), caFile, { skipsDamaged: true });
  const token = source.token_file === undefined ? null : readToken(source.token_file);
  const headers = {
    accept: "application/jwk-set+json, application/json",
    // RFC 9110 §10.1.5. Some firewalls reject a request without it.
    "user-agent": `lockmgr/${installedVersion()}`,
    ...(token !== null && { authorization: `Bearer ${token}` }),
  };
  // The time limit begins after the look-up.
  const addresses = await lookUp(url.hostname.replace(/^\[|\]$/g, ""));
  // Explicitly, because an environment variable of Node.js changes the default.
  const options: RequestOptions = {
    ...(isSecure && { secureContext: trusted === null ? systemContext() : createSecureContext({ ca: trusted.pem }) }),
    headers,
    signal,
    lookup: lookupOption(Promise.resolve(addresses)),
    agent: false,
    rejectUnauthorized: true,
  };
  const request = (isSecure ? httpsGet : httpGet)(url, options);
  let timer: NodeJS.Timeout | undefined;
  try {
    return await new Promise<string>((resolve, reject) => {
      timer = setTimeout(() => reject(new Error(`no complete response within ${timeoutMs} ms`)), timeoutMs);
      // If a name has several addresses, there is an error for each.
      request.on("error", (error) => reject(error instanceof AggregateError ? error.errors[0] : error));
      request.on("response", (response) => bodyOf(response).then(resolve, reject));
    });
  } catch (error) {
    throw new Error([(error as Error).message, ...(trusted?.skipped ?? [])].join("; "));
  } finally {
    clearTimeout(timer);
    request.destroy();
  }
}

async function bodyOf(response: IncomingMessage): Promise<string> {
  if (response.statusCode !== 200) throw new Error(`the response has the status ${response.statusCode}, not 200`);
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > bytesMax) throw new Error(`the response is too large (maximum ${bytesMax} bytes)`);
    chunks.push(chunk);
  }
  return textFrom(Buffer.concat(chunks));
}
