// Reads the pages of an answer. Each node has its own history, so pages of different nodes are never combined: if a
// node fails, the next one begins again. A load balancer may send each call to another node, which rejects the token of
// the page. So such a call is repeated until it reaches the node of the first page.

import { type MethodDefinition, type ServiceError, status } from "@grpc/grpc-js";
import type { HistoryGap } from "../../transport/generated/lockmgr/v1/history.ts";
import { type Call, textOf, wholeNumber } from "../command.ts";
import { CommandError, exitCodes } from "../exit.ts";
import { askOneNode } from "../node-client.ts";
import { jsonText } from "../output.ts";

interface Page {
  readonly gaps: readonly HistoryGap[];
  readonly nextPageToken: string;
  readonly nodeId: string;
}

export interface Answer<Response, Item> {
  readonly first: Response;
  /** At most `--limit`. */
  readonly items: readonly Item[];
  readonly gaps: readonly HistoryGap[];
  readonly isCut: boolean;
}

export const pageSizeMax = 1_000;

/** So rare that a node behind a load balancer is gone if it gets none of these calls. */
const callsPerPageMax = 100;
const beginningsMax = 3;

export function readPages<Request, Response extends Page, Item>(
  call: Call,
  method: MethodDefinition<Request, Response>,
  requestOf: (page: { readonly pageSize: number; readonly pageToken: string }) => Request,
  itemsOf: (page: Response) => readonly Item[],
): Promise<Answer<Response, Item>> {
  const limit = wholeNumber(textOf(call, "limit"), "--limit", { min: 1 });
  // One more shows whether the list is cut.
  const pageSize = Math.min(limit + 1, pageSizeMax);
  return askOneNode(call, method, async (send) => {
    const pageAfter = async ({ nodeId, nextPageToken: pageToken }: Response): Promise<Response | null> => {
      for (let calls = 0; calls < callsPerPageMax; calls += 1) {
        // The first page has shown that all other arguments are valid.
        const page = await send(requestOf({ pageSize, pageToken })).catch((error: ServiceError) =>
          error.code === status.INVALID_ARGUMENT ? null : Promise.reject(error),
        );
        if (page?.nodeId === nodeId) return page;
      }
      return null;
    };
    for (let beginnings = 0; beginnings < beginningsMax; beginnings += 1) {
      const first = await send(requestOf({ pageSize, pageToken: "" }));
      const items: Item[] = [];
      const gaps = new Map<string, HistoryGap>();
      for (let page: Response | null = first; page !== null; page = await pageAfter(page)) {
        items.push(...itemsOf(page));
        for (const gap of page.gaps) gaps.set(jsonText(gap), gap);
        const isCut = items.length > limit;
        if (isCut || page.nextPageToken === "")
          return { first, items: items.slice(0, limit), gaps: [...gaps.values()], isCut };
      }
    }
    const problem = `${callsPerPageMax} calls for the next page of the history have reached other nodes than the first`;
    throw new CommandError("FAILED", exitCodes.server, `${problem}; name a node in --endpoints`);
  });
}
