// The JSON format of the leased interface.

import { suite } from "uvu";
import * as assert from "uvu/assert";
import { messageNamed } from "../../../../../src/transport/api/descriptors.ts";
import { readRequest, writeResponse } from "../../../../../src/transport/api/http/legacy-routes.ts";
import { isDecodeError } from "../../../../../src/transport/api/http/message-json.ts";
import { fc } from "../../../../support/fast-check.ts";

const test = suite("transport/api/json");

const fields = ["CreateLease", "RenewLease"].flatMap((call) => messageNamed(`lowkey.v1.${call}Request`).fields);
function read(text: string | Uint8Array) {
  const request = readRequest(Buffer.from(text as string), { fields });
  return isDecodeError(request) ? request.problem : request;
}
const whole = { ownerId: "a", leaseId: 1n, ttlSeconds: -2n };

test("names are in snake_case or lowerCamelCase, and 64-bit numbers are numbers or strings", () => {
  for (const text of [
    '{"owner_id":"a","lease_id":1,"ttl_seconds":-2}',
    '{"ownerId":"a","leaseId":1,"ttlSeconds":-2}',
    '{"owner_id":"a","leaseId":"1","ttl_seconds":"-2"}',
    '{"owner_id":"a","lease_id":1.0,"ttl_seconds":-2e0}',
    '\ufeff {"owner_id":"a","lease_id":1,"ttl_seconds":-2} \n',
  ]) {
    assert.equal(read(text), whole, text);
  }
});

test("missing fields and null have the default, and unknown fields are ignored", () => {
  const empty = { ownerId: "", leaseId: 0n, ttlSeconds: 0n };
  for (const text of [
    "",
    " ",
    "{}",
    '{"owner_id":null,"lease_id":null}',
    '{"unknown":{"a":[1]},"__proto__":{"ownerId":"x"}}',
  ]) {
    assert.equal(read(text), empty, text);
  }
});

test("numbers above 2^53 in a string are exact, and must fit into 64 bits", () => {
  assert.equal((read('{"lease_id":"18446744073709551615"}') as typeof whole).leaseId, 2n ** 64n - 1n);
  assert.equal((read('{"lease_id":"9007199254740993"}') as typeof whole).leaseId, 9007199254740993n);
  assert.ok((read('{"lease_id":9007199254740993}') as typeof whole).leaseId >= 2n ** 53n, "never below");
  assert.match(
    read('{"lease_id":"18446744073709551616"}') as string,
    /^invalid lease_id: 18446744073709551616 \(maximum 18446744073709551615\)$/,
  );
  assert.match(read('{"lease_id":1e300}') as string, /^invalid lease_id: 1\d+ \(maximum/);
});

test("the error for a wrong type names the field", () => {
  const rows: [string | Uint8Array, RegExp][] = [
    ['{"owner_id":1}', /^owner_id must be a string$/],
    ['{"owner_id":{"a":1}}', /^owner_id must be a string$/],
    ['{"lease_id":[1]}', /^lease_id must be an integer/],
    ['{"lease_id":1.5}', /^lease_id must be an integer/],
    ['{"lease_id":true}', /^lease_id must be an integer/],
    ['{"lease_id":1e400}', /^lease_id must be an integer/],
    ['{"lease_id":"1e3"}', /^lease_id must be an integer/],
    ['{"lease_id":""}', /^lease_id must be an integer/],
    ['{"lease_id":"0x10"}', /^lease_id must be an integer/],
    [`{"lease_id":"${"9".repeat(10_000)}"}`, /^lease_id must be an integer/],
    ['{"lease_id":NaN}', /^the body is not JSON/],
    ['{"lease_id":1', /^the body is not JSON/],
    ["[]", /^the body must be a JSON object$/],
    ["null", /^the body must be a JSON object$/],
    ['"x"', /^the body must be a JSON object$/],
    ['{"lease_id":1,"leaseId":1}', /^lease_id is given twice, as lease_id and as leaseId$/],
    ['{"lease_id":1,"leaseId":1,"owner_id":1}', /^owner_id must be a string$/],
    ["[".repeat(100_000), /^the body is not JSON/],
    [Uint8Array.of(0x22, 0xff, 0x22), /^the body is not valid UTF-8$/],
  ];
  for (const [text, problem] of rows) {
    const result = read(text);
    assert.type(result, "string", String(text).slice(0, 50));
    assert.match(result as string, problem);
  }
});

test("every body is decoded or gets an error message", async () => {
  await fc.assert(
    fc.property(
      fc.oneof(
        fc.uint8Array(),
        fc.json().map((text) => Buffer.from(text)),
      ),
      (bytes) => {
        const result = read(bytes);
        return typeof result === "string" ? result.length > 0 : typeof result.leaseId === "bigint";
      },
    ),
  );
  const anything = fc.oneof(fc.jsonValue(), fc.integer(), fc.maxSafeInteger().map(String));
  await fc.assert(
    fc.property(fc.record({ owner_id: anything, leaseId: anything, ttl_seconds: anything }), (body) => {
      const result = read(JSON.stringify(body));
      return (
        typeof result === "string" || (typeof result.ownerId === "string" && typeof result.ttlSeconds === "bigint")
      );
    }),
  );
});

test("responses have names in lowerCamelCase, 64-bit numbers as strings, and no empty lists", () => {
  const message = {
    leaseId: 2n ** 64n - 1n,
    clusterSize: 3,
    state: 'a"b',
    stats: { fencingCounter: 0n },
    regions: [],
    none: undefined,
  };
  assert.is(
    writeResponse(message),
    '{"leaseId":"18446744073709551615","clusterSize":3,"state":"a\\"b","stats":{"fencingCounter":"0"}}',
  );
});

test.run();
