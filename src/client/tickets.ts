// The producer's side of a hand-over.

import type { Client } from "./api/interface.ts";
import type { AskOptions, DetachOptions, Wanted } from "./api/options.ts";
import { invalid } from "./arguments/validation.ts";

/** What a real client has beyond `Client`. */
export interface TicketClient extends Client {
  acquireTicket(names: string | readonly Wanted[], forMs: number, options?: DetachOptions): Promise<string>;
  releaseTicket(ticket: string, options?: AskOptions): Promise<void>;
}

function real(client: Client): TicketClient {
  if ("acquireTicket" in Object(client)) return client as TicketClient;
  throw invalid("the first argument must be a client from connect or createClient");
}

/**
 * Waits for locks like `acquire`, and leaves them held for `forMs`, also after `close`. Returns a ticket, with which a
 * client of the same principal takes them over (the option `ticket`) or releases them.
 */
export async function acquireTicket(
  client: Client,
  names: string | readonly Wanted[],
  forMs: number,
  options?: DetachOptions,
): Promise<string> {
  return real(client).acquireTicket(names, forMs, options);
}

/** Releases the locks of a ticket. Rejects with `NOT_HELD` if it was used before, or its time is over. */
export async function releaseTicket(client: Client, ticket: string, options?: AskOptions): Promise<void> {
  return real(client).releaseTicket(ticket, options);
}
