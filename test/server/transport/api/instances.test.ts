// What the instances of the I/O actor `clients` divide among themselves.

import { test } from "uvu";
import * as assert from "uvu/assert";
import { instant } from "../../../../src/actors/core/scalars.ts";
import { newAdmission, watchesMax } from "../../../../src/transport/api/admission/admission.ts";
import { newCalls } from "../../../../src/transport/api/requests/calls.ts";
import { machine, settings } from "./scripted-gateway.ts";

test("the number of a call names its instance", () => {
  const numbers = [0, 1, 2].map((instance) => {
    const calls = newCalls(() => undefined, { instance, instances: 3 });
    return [
      calls.add({} as never),
      calls.openWatch({ onResult: () => undefined, onEnd: () => undefined }),
      calls.add({} as never),
    ];
  });
  assert.equal(
    numbers.map((calls) => calls.map((call) => call % 3)),
    [0, 1, 2].map((instance) => [instance, instance, instance]),
  );
  assert.is(new Set(numbers.flat()).size, 9);
});

test("every I/O thread has an equal part of the node's limits, and can always receive the largest request", () => {
  const { config } = settings();
  const node = { ...config.node, inflightBytesMax: 40_000 };
  const limits = { config: { ...config, node }, requestBytesMax: 8_000, responseBytesMax: 60_000 };
  for (const [ioThreads, ...parts] of [
    [1, 60_000, 40_000, watchesMax],
    [2, 30_000, 20_000, watchesMax / 2],
    [4, 15_000, 16_000, watchesMax / 4],
  ] as const) {
    const { memory, streams } = newAdmission(settings({ ...limits, ioThreads }), () => instant(0), machine);
    const [{ unsent, unfinished }, { watches }] = [memory, streams];
    for (const [index, { hasFree }] of [unsent, unfinished, watches].entries()) {
      const part = parts[index] as number;
      assert.equal([hasFree(part), hasFree(part + 1)], [true, false], `${ioThreads} threads, limit ${index}`);
    }
  }
});

test.run();
