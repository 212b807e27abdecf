// Reads the pages of an answer. Each node has its own history, so pages of different nodes are never combined: if a
// node fails, the next one begins again.

import type { MethodDefinition } from "@grpc/grpc-js";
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
    const first = await send(requestOf({ pageSize, pageToken: "" }));
    const items: Item[] = [];
    const gaps = new Map<string, HistoryGap>();
    for (let page = first; ; page = await send(requestOf({ pageSize, pageToken: page.nextPageToken }))) {
      if (page.nodeId !== first.nodeId) {
        const problem = `the pages came from ${first.nodeId} and ${page.nodeId}, whose histories can differ`;
        throw new CommandError(
          "FAILED",
          exitCodes.server,
          `${problem}; name a node in --endpoints, not a load balancer`,
        );
      }
      items.push(...itemsOf(page));
      for (const gap of page.gaps) gaps.set(jsonText(gap), gap);
      const isCut = items.length > limit;
      if (isCut || page.nextPageToken === "")
        return { first, items: items.slice(0, limit), gaps: [...gaps.values()], isCut };
    }
  });
}
