// Calls that share an abort signal.

import { getEventListeners } from "node:events";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { onAbort } from "../../src/client/locks/abort.ts";

const test = suite("sdk/abort");

test("calls share one listener, the last call removes it, and a later call adds it again", () => {
  const controller = new AbortController();
  const { signal } = controller;
  const aborted: string[] = [];
  const call = (name: string) => onAbort(signal, () => aborted.push(name));
  const count = () => getEventListeners(signal, "abort").length;
  const [endFirst, endSecond] = [call("first"), call("second")];
  endFirst();
  assert.is(count(), 1);
  endSecond();
  assert.is(count(), 0);
  call("third");
  endSecond();
  call("fourth");
  assert.is(count(), 1);
  controller.abort();
  assert.equal(aborted, ["third", "fourth"]);
});

test.run();
