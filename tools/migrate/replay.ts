// A child process of replica.ts: lets the build of b606a57 load its snapshot and apply its log. The log contains
// requests, not results, and the rules have changed since, so only that code arrives at the table that the node had.

import { statSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { crc32 } from "node:zlib";
import type { LeaseRecord } from "../../src/actors/formats/records.ts";
import type { OldTable, ReplayRequest, ReplayResult } from "./replica.ts";

const { build, databasePath, regionId, regions, requestsRemembered }: ReplayRequest = JSON.parse(process.argv[2] ?? "");

/** The old build is not there when this file is compiled, so its modules have no types. */
const load = (path: string) => import(pathToFileURL(join(build, "dist", "src", `${path}.js`)).href);
const { openDatabase } = await load("transport/storage-database");
const { readAll } = await load("transport/storage-load");
const { checkedBody } = await load("transport/codec-wire");
const { decodeSlice } = await load("transport/codec-snapshot");
const { unpack } = await load("transport/snapshot-job");
const { addSlice, capture, finishRestoration } = await load("actors/lock/snapshot");
const { apply } = await load("actors/lock/apply");
const { emptyTable } = await load("actors/lock/table");
const { emptyAcceptorTable } = await load("actors/lock/acceptor-table");
const { regionalLease } = await load("actors/scalars");

function replay(): ReplayResult {
  const { tables } = openDatabase({ databasePath }, { mapBytes: statSync(databasePath).size });
  const { snapshot, entries } = readAll(tables);
  const acceptor = regions.length === 1 ? null : emptyAcceptorTable(regionId, regions);
  let restoration = null;
  for (let chunk = 0; chunk < (snapshot?.chunks ?? 0); chunk += 1) {
    const body = checkedBody(tables.chunks.get([snapshot.generation, chunk]));
    restoration = addSlice(restoration, decodeSlice(unpack(body)), acceptor);
  }
  const table = restoration === null ? emptyTable(acceptor) : finishRestoration(restoration);

  // A snapshot has the outcomes of the last REQUESTS_REMEMBERED entries, and no older ones.
  const [oldest] = table.outcomes.values();
  const atLeast = oldest === undefined ? 0 : table.index - oldest.index + 1;
  if (atLeast > requestsRemembered) return { type: "remembersMore", atLeast };

  const checksums = new Map<string, number>();
  for (const entry of entries) {
    checksums.set(`${entry.index}/${entry.term}`, crc32(JSON.stringify(entry.command)));
    if (entry.index > table.index) apply(table, entry, requestsRemembered);
  }
  const { position, counters, leases, locks, delays, ended } = capture(table);
  const lastOf = (count: number, place: number): number => (count === 0 ? 0 : regionalLease(count, place));
  const result: OldTable = {
    index: position.index,
    term: position.term,
    lastToken: counters.fencingToken,
    lastLeaseIds: acceptor === null ? [counters.leaseId] : counters.leaseNumbers.map(lastOf),
    leases: new Map(leases.map((lease: LeaseRecord) => [lease.id, lease])),
    locks,
    delays,
    ended,
    checksums,
  };
  return { type: "table", table: result };
}

function attempt(): ReplayResult {
  try {
    return replay();
  } catch (error) {
    return { type: "damaged", problem: (error as Error).message };
  }
}

// The listener keeps this process alive until the parent has the whole result.
process.once("disconnect", () => process.exit());
process.send?.(attempt());
