// Every valid request can be forwarded to the leader. A message that cannot be encoded would stop the node.

import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { logIndex, millis, requestId } from "../../../../../src/actors/core/scalars.ts";
import { forwardedRequest } from "../../../../../src/host/codec/channels.ts";
import { decode, encode } from "../../../../../src/host/codec/schema.ts";
import { methodNamed } from "../../../../../src/transport/api/descriptors.ts";
import { type NativeMethod, newNativeMethods } from "../../../../../src/transport/api/v1/native-methods.ts";
import { fc } from "../../../../support/fast-check.ts";
import { arrivedAt, openContext, ownCluster, recordedTicket } from "./context.ts";

const test = suite("transport/api/native-forwarding");

/** Valid, borderline and invalid values. */
const texts = ["a", "order/42", "", "ü🔒", "12", "b3JkZXI", "10.0.0.1:9091", "\ud800", "x".repeat(600)];
const large = [0n, 7n, 5_000n, 1n, 2n ** 52n, 2n ** 52n + 9n, 2n ** 53n - 1n, 2n ** 64n - 1n];
const small = [0, 1, 2, 100, 1_000, 2 ** 32 - 1];
/** Every second value is one that most fields accept. Otherwise hardly any request with many fields would be valid. */
const oftenValid = (valid: unknown, values: readonly unknown[]): fc.Arbitrary<unknown> =>
  fc.oneof(fc.constant(valid), fc.constantFrom(...values));
const scalars: Readonly<Partial<Record<ScalarType, fc.Arbitrary<unknown>>>> = {
  [ScalarType.STRING]: oftenValid("a", texts),
  [ScalarType.BOOL]: fc.boolean(),
  [ScalarType.UINT32]: oftenValid(0, small),
  [ScalarType.INT32]: fc.constantFrom(...small),
  [ScalarType.INT64]: oftenValid(5_000n, large),
  [ScalarType.UINT64]: oftenValid(7n, large),
};

function elementOf({ name, message, enum: type, scalar }: DescField): fc.Arbitrary<unknown> {
  if (name === "ticket") return fc.constant(recordedTicket);
  if (message !== undefined) return messageOf(message);
  if (type !== undefined) return fc.constantFrom(...type.values.map(({ number }) => number));
  const values = scalar === undefined ? undefined : scalars[scalar];
  if (values === undefined) throw new Error(`no values for ${name}`);
  return values;
}

function fieldOf(field: DescField): fc.Arbitrary<unknown> {
  if (field.fieldKind === "list") return fc.array(elementOf(field), { minLength: 1, maxLength: 2 });
  const mayBeAbsent = field.fieldKind === "message" && field.oneof === undefined;
  return mayBeAbsent ? fc.option(elementOf(field), { nil: undefined, freq: 2 }) : elementOf(field);
}

/** A message in the format of the generated code. */
function messageOf({ fields, oneofs }: DescMessage): fc.Arbitrary<Record<string, unknown>> {
  const shape: Record<string, fc.Arbitrary<unknown>> = {};
  for (const field of fields) if (field.oneof === undefined) shape[field.localName] = fieldOf(field);
  for (const { localName, fields: cases } of oneofs) {
    shape[localName] = fc.oneof(
      ...cases.map((field) => fieldOf(field).map((value) => ({ $case: field.localName, value }))),
    );
  }
  return fc.record(shape);
}

test("every valid request reaches the leader unchanged", async () => {
  const context = { ...openContext().context, cluster: () => ownCluster };
  const rows = Object.values(newNativeMethods(context)) as unknown as NativeMethod<object, object>[];
  for (const { name, toOperation } of rows) {
    let sent = 0;
    const forward = (request: object): void => {
      const operation = toOperation(request, arrivedAt);
      if (operation.type === "rejected") return;
      sent += 1;
      const known = {
        requestId: requestId("r"),
        committedAtArrival: logIndex(0),
        bytes: 10,
        budget: millis(1_000),
        attempt: 1,
      };
      const bytes = encode(forwardedRequest, { ...known, operation, gateway: "i" });
      assert.equal(decode(forwardedRequest, bytes, "request").operation, operation);
    };
    await fc.assert(fc.property(messageOf(methodNamed(name).input), forward), { numRuns: 1_500 });
    assert.ok(sent > 0, `${name} is never forwarded`);
  }
});

test.run();
