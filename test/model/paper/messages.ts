// Builds a request of a client, and messages that only the tests of the thesis need.

import type { Command, RaftMessage } from "../../../src/actors/core/messages.ts";
import { logIndex, millis, requestId, term, wallTime } from "../../../src/actors/core/scalars.ts";
import { appendResponse, type Message } from "../../server/actors/raft/build.ts";

export const acquire = (name: string, request = name): Extract<Command, { type: "write" }> => ({
  type: "write",
  requestId: requestId(request),
  committedAtArrival: logIndex(0),
  attempt: 1,
  write: {
    type: "acquire",
    lock: name,
    owner: request,
    under: { ttl: millis(30_000) },
    requestedAt: wallTime(0),
  },
});

export const flushed = (at: number, index: number): Message<"flushed"> => ({
  type: "flushed",
  term: term(at),
  index: logIndex(index),
});

/** The response of a follower whose log does not match at all. */
export const rejection = (at: number, round = 0): RaftMessage => appendResponse({ term: at, round, conflictIndex: 1 });
