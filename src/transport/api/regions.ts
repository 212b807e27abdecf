// The latest report of the region actor on the voters and the other regions, for status and metrics. Changes are
// logged. The connections to single nodes are reported only on request.

import type { Logger } from "pino";
import type { ClusterConfig } from "../../actors/core/config.ts";
import type { Channels, RegionView } from "../../actors/core/messages.ts";
import { type Instant, millis } from "../../actors/core/scalars.ts";
import type { LinkView } from "../../actors/formats/members.ts";

export interface Regions {
  readonly update: (report: Extract<Channels["region"]["clients"], { type: "regions" }>) => void;
  /** The current state of the other regions, by name. */
  readonly views: () => readonly RegionView[];
  /** The number of voters in all regions. */
  readonly voters: () => number;
}

export function newRegions({ regionId, regions, voters }: ClusterConfig, log: Logger, now: () => Instant): Regions {
  let known = regions
    .filter((region) => region !== regionId)
    .map((region): RegionView => ({ region, nodes: [], isReachable: false, roundTrip: null, sinceLastContact: null }));
  let voterCount = voters.length;
  let updatedAt = now();
  return {
    // The field `region` of the log is always this node's region.
    update: ({ regions: views, voters }) => {
      voterCount = voters;
      for (const { region, isReachable, roundTrip } of views) {
        if (isReachable === known.find((before) => before.region === region)?.isReachable) continue;
        if (isReachable)
          log.info({ otherRegion: region, roundTrip }, "region reachable: a majority of its nodes responds");
        else log.warn({ otherRegion: region }, "region unreachable: no majority of its nodes responds");
      }
      known = views.toSorted((one, other) => (one.region < other.region ? -1 : 1));
      updatedAt = now();
    },
    voters: () => voterCount,
    views: () =>
      known.map((view) => ({
        ...view,
        sinceLastContact: view.sinceLastContact === null ? null : millis(view.sinceLastContact + now() - updatedAt),
      })),
  };
}

export interface Links {
  readonly list: () => Promise<readonly LinkView[]>;
  readonly received: (links: readonly LinkView[]) => void;
}

/** `request` makes the region actor report the connections. All callers that wait share the next report. */
export function newLinks(request: () => void): Links {
  const waiting: ((links: readonly LinkView[]) => void)[] = [];
  return {
    list: () =>
      new Promise((resolve) => {
        if (waiting.push(resolve) === 1) request();
      }),
    received: (links) => {
      for (const resolve of waiting.splice(0)) resolve(links);
    },
  };
}
