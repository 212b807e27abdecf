// The life of a stream, whatever its protocol: how it ends, and what is counted.

import { status } from "@grpc/grpc-js";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { sendMsMax } from "../../../../src/transport/api/admission/admission.ts";
import { stopping } from "../../../../src/transport/api/request-context.ts";
import type { Failure } from "../../../../src/transport/api/status-codes.ts";
import { anyone } from "../security/callers.ts";
import { PipedStream } from "./piped-stream.ts";
import { openContext } from "./v1/context.ts";

const test = suite("transport/api/stream");

const responseBytesMax = 1_000;

/** A stream whose client reads nothing. */
function openStream() {
  const { context, advance } = openContext({ responseBytesMax });
  const written: string[] = [];
  const counted: [status, number][] = [];
  const pipe = {
    caller: anyone(),
    send: () => undefined,
    end: () => written.push("end"),
    cut: () => written.push("cut"),
    fail: ({ reason }: Failure) => written.push(reason),
  };
  const stream = new PipedStream(context, pipe, {
    count: (code, _lockStatus, took) => void counted.push([code, took]),
  });
  stream.call = context.calls.openWatch({ onResult: () => undefined });
  stream.endAtStop();
  return { context, advance, stream, written, counted };
}

const ends: [string, (opened: ReturnType<typeof openStream>) => void, string[], status][] = [
  ["its service", ({ stream }) => stream.end(), ["end"], status.OK],
  ["its client", ({ stream }) => stream.close(status.CANCELLED), [], status.CANCELLED],
  ["a stop", ({ context }) => context.streams.end(stopping), ["stopping"], status.UNAVAILABLE],
  [
    "a message that is not read in time",
    ({ stream, advance, context }) => {
      stream.send(new Uint8Array(responseBytesMax));
      advance(sendMsMax);
      context.admission.abortOverdue();
    },
    ["cut"],
    status.RESOURCE_EXHAUSTED,
  ],
  [
    "one pushed message that exceeds the share of the connection",
    ({ stream }) => stream.push([new Uint8Array(600)], () => undefined),
    ["cut"],
    status.RESOURCE_EXHAUSTED,
  ],
  [
    "pushed messages that together exceed the share of the connection",
    ({ stream }) => stream.push([new Uint8Array(300), new Uint8Array(300)], () => undefined),
    ["cut"],
    status.RESOURCE_EXHAUSTED,
  ],
];
for (const [cause, end, expected, code] of ends) {
  test(`a stream ends once and keeps nothing, and its latency excludes the wait for a lock: ${cause}`, () => {
    const opened = openStream();
    const { context, advance, stream, written, counted } = opened;
    advance(3);
    stream.queued();
    advance(50);
    end(opened);
    stream.end();
    stream.fail(stopping);
    stream.endAtStop();
    assert.equal([written, counted], [expected, [[code, 3]]]);
    assert.equal([context.streams.size, context.calls.inProgress(), context.admission.memory.unsent.used()], [0, 0, 0]);
  });
}

test.run();
