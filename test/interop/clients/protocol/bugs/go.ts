// The bugs that are planted in the Go client.

import type { Bug } from "./bug.ts";

export const goBugs: readonly Bug[] = [
  {
    name: "a route with an accepted attempt is dialled again too early",
    file: "clients/go/search.go",
    search: "wait *= 3",
    replace: "wait *= 1",
    rule: "C6 a route that has accepted",
  },
  {
    name: "the deadline counts from the response",
    file: "clients/go/keeper.go",
    search: "k.confirm(sent, response.GetUsableMs())",
    replace: "k.confirm(now(), response.GetUsableMs())",
    rule: "L1 the deadline",
  },
  {
    name: "the risk is signalled only with the loss",
    file: "clients/go/lease.go",
    search: "l.risk.set(left <= l.ttl/3)",
    replace: "l.risk.set(left <= 0)",
    rule: "L6",
  },
  {
    name: "stored events outlast their term",
    file: "clients/go/keeper.go",
    search: "l.doubt(true)",
    replace: "l.doubt(false)",
    rule: "G3 stored events",
  },
  {
    name: "a client with a watch moves",
    file: "clients/go/leader.go",
    search: "k.watches.Load() == 0",
    replace: "true",
    rule: "M2",
  },
  {
    name: "the events of a move's attempt count",
    file: "clients/go/attempts.go",
    search: "k.do(func() { k.greet(a) })",
    replace: "k.do(func() { k.greet(a); served = a.lease })",
    rule: "M4 a move to a node that sends",
  },
  {
    name: "closing releases the lock of a running block",
    file: "clients/go/closing.go",
    search: " && !c.blocks.has(lock)",
    replace: "",
    rule: "E3 closing signals",
  },
  {
    name: "the longest hold ends without a notice",
    file: "clients/go/hold.go",
    search: "holdNotice+l.request.lockDelay",
    replace: "0",
    rule: "G5 a longest hold ends only",
  },
  {
    name: "an expired token logs a warning",
    file: "clients/go/keeper.go",
    search: 'err.serviceReason == "access-changed"',
    replace: "false",
    rule: "C12 a change of access logs no",
  },
  {
    name: "rejected credentials log no warning at once",
    file: "clients/go/attempts.go",
    search: "err.Code == ErrUnauthenticated",
    replace: "false",
    rule: "C12 rejected",
  },
];
