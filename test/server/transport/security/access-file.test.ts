import { createHash } from "node:crypto";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { parseAccessFile } from "../../../../src/transport/security/access-file.ts";

const test = suite("transport/security: access file");

const hash = `sha256:${"0a".repeat(32)}`;

test("an identity has the rights of its principal, and each right includes the ones before it", () => {
  const { certificates, tokens, subjects, anonymous, jwt } = parseAccessFile(
    JSON.stringify({
      principals: {
        billing: {
          certificates: ["spiffe://corp/billing"],
          tokens: [hash],
          subjects: ["web"],
          see: ["a/"],
          hold: ["b/"],
          manage: ["c/"],
          limits: { bytes: 16_384, leases: 1, locks: 2, waiting: 3, watches: 4, per_second: 5 },
        },
      },
      anonymous: { see: ["public/"] },
    }),
  );
  const billing = tokens.get(hash);
  assert.is(certificates.get("spiffe://corp/billing"), billing);
  assert.is(subjects.get("web"), billing);
  assert.equal(billing, {
    name: "billing",
    may: { see: ["a/", "b/", "c/"], hold: ["b/", "c/"], manage: ["c/"] },
    principal: {
      name: "billing",
      holds: ["b/", "c/"],
      manages: [],
      quotas: { bytes: 16_384, leases: 1, locks: 2, waiting: 3 },
    },
    quotas: { principal: "billing", watches: 4, perSecond: 5 },
  });
  assert.equal([anonymous?.name, anonymous?.may.see, anonymous?.may.hold], ["anonymous", ["public/"], []]);
  assert.is(jwt, null);
});

test("clients without credentials have no identity, unless the file defines one", () => {
  assert.is(parseAccessFile('{"principals":{}}').anonymous, null);
  assert.is(parseAccessFile('{"principals":{},"anonymous":{}}').anonymous?.name, "anonymous");
});

test("a limit is at most the largest number that a message can carry", () => {
  const { anonymous } = parseAccessFile('{"principals":{},"anonymous":{"limits":{"locks":1e30,"watches":1e30}}}');
  const largest = Number.MAX_SAFE_INTEGER;
  assert.equal([anonymous?.principal.quotas, anonymous?.quotas.watches], [{ locks: largest }, largest]);
});

const principal = (fields: object) => ({ principals: { billing: fields } });
const issuer = (fields: object) => ({ principals: {}, jwt: { issuer: "i", audience: "a", ...fields } });

/** A file, and how its error begins. */
const invalid: readonly (readonly [file: unknown, error: string])[] = [
  [[], "the file: must be object"],
  [{}, "the file: must have required property 'principals'"],
  [{ principals: {}, principal: {} }, "principal: unknown field (the fields are: principals, anonymous, jwt)"],
  [principal({ see: 1, hold: 2 }), "principals.billing.see: must be array (line 1); principals.billing.hold: "],
  [{ principals: { "a b": {} } }, "principals.a b: must match pattern"],
  [{ principals: { anonymous: {} } }, "principals.anonymous: "],
  [principal({ hodl: ["a"] }), "principals.billing.hodl: unknown field"],
  [principal({ hold: "a" }), "principals.billing.hold: must be array"],
  [principal({ hold: null }), "principals.billing.hold: must be array"],
  [principal({ limits: { bytes: 16_383 } }), "principals.billing.limits.bytes: must be >= 16384"],
  [principal({ limits: null }), "principals.billing.limits: must be object"],
  [{ principals: {}, anonymous: null }, "anonymous: must be object"],
  [issuer({ keys: "k", keys_url: "https://a" }), "jwt: must have required property 'keys' or 'keys_url', and not"],
  [issuer({ keys: "k", token_file: "t" }), "jwt: ca_file and token_file need keys_url"],
  ...["http://issuer.example", "http://127.0.0.1.example", "file:///keys", "keys"].map(
    (url) => [issuer({ keys_url: url }), "jwt.keys_url: must be a URL with https://"] as const,
  ),
  [issuer({ keys_url: "https://a:b@issuer.example" }), "jwt.keys_url: must not contain credentials"],
  [{ principals: {}, jwt: null }, "jwt: must be object"],
  [principal({ see: ["a", 1] }), "principals.billing.see[1]: must be string"],
  [principal({ manage: ["a".repeat(513)] }), "principals.billing.manage[0]: must NOT have more than 512 characters"],
  [principal({ certificates: [""] }), "principals.billing.certificates[0]: "],
  [principal({ tokens: ["secret"] }), "principals.billing.tokens[0]: must be sha256: and 64 hexadecimal digits"],
  [principal({ limits: { locks: 0 } }), "principals.billing.limits.locks: must be >= 1"],
  [principal({ limits: { rate: 1 } }), "principals.billing.limits.rate: unknown field"],
  [{ principals: {}, anonymous: { tokens: [hash] } }, "anonymous.tokens: unknown field"],
  [{ principals: {}, jwt: { issuer: "i", audience: "a" } }, "jwt: must have required property 'keys'"],
  [{ principals: {}, jwt: { issuer: "", audience: "a", keys: "k" } }, "jwt.issuer: "],
  [{ principals: { one: { tokens: [hash] }, two: { tokens: [hash] } } }, "principals.two.tokens: one has sha256:"],
];

test("each error names the wrong field", () => {
  for (const [file, message] of invalid) {
    const error = (() => {
      try {
        parseAccessFile(JSON.stringify(file));
        return "none";
      } catch (thrown) {
        return (thrown as Error).message;
      }
    })();
    assert.ok(error.startsWith(message), `expected: ${message}; actual: ${error}`);
    assert.not.match(error, "undefined");
  }
});

test("an error names its line", () => {
  for (const [text, error] of [
    ['{\n"principals": {},\n}', /^line 3, column 1: [^\n]+$/],
    ['{"principals": {"a": {\r\n"hold": ["a",\r\n]}}}', /^line 3, column 1: Unexpected token '\]'$/],
    ['{\n// note\n"principals": {}}', /^line 2, column 1: /],
    ['{"principals":', /^line 1, /],
    ["{\0}\0", /UTF-16 without a byte order mark/],
    ['{"principals": {"a": {\n"hold": [\n1]}}}', /^principals.a.hold\[0\]: must be string \(line 3\)$/],
  ] as const) {
    assert.throws(() => parseAccessFile(text), error, text);
  }
});

test("a hash may be in capitals", () => {
  const { tokens } = parseAccessFile(JSON.stringify(principal({ tokens: [hash.toUpperCase()] })));
  assert.equal([...tokens.keys()], [hash]);
});

test("a repeated key is a fault, and the last one counts", () => {
  const { faults, principals } = parseAccessFile(`{ "principals": {
    "a": { "hold": ["first/"] },
    "\\u0061": { "hold": ["second/"],
      "hold": ["third/"] } } }`);
  assert.equal(faults, [
    "line 3: principals.a is repeated, so the one on line 2 is ignored",
    "line 4: principals.a.hold is repeated, so the one on line 3 is ignored",
  ]);
  assert.equal(
    principals.map(({ may }) => may.hold),
    [["third/"]],
  );
});

const revokedBy = (...certificates: string[]) => [
  ...parseAccessFile(JSON.stringify(principal({ certificates }), null, 1)).revoked,
];

test("a revocation may have capitals in its prefix, and quotes around any name", () => {
  assert.equal(
    revokedBy("revoked:n1", "Revoked:n2", "REVOKED:N3~2", "revoked:*.example.com", "revoked:Billing Service"),
    ["n1", "n2", "N3~2", "*.example.com", "Billing Service"],
  );
  assert.equal(revokedBy("revoked:'Doe, Jane'", 'revoked:"spiffe://a/b"'), ["Doe, Jane", "spiffe://a/b"]);
  assert.equal(revokedBy("revoked-keys", "revoker://a", "Revocation Service", "spiffe://a/revoked:b"), []);
});

test("an entry that looks like a revocation but cannot work is an error with its line", () => {
  const mistakes = [
    ...["revoke:n2", "revocation:n2", " revoked:n2", "\uFEFFrevoked:n2", "revoked :n2", "revoked=n2", "revoked n2"],
    ...["revoked:", "revoked: n2", "revoked:n2 ", "revoked:n\u200B2", "revoked:n3,n4", "revoked:n3 revoked:n4"],
    ...["revoked:spiffe://a/n2", "revoked:CN=n2", "Revoked:dns:n2.example", "revoked:n*"],
  ];
  for (const entry of mistakes)
    assert.throws(
      () => revokedBy(entry),
      /^principals.billing.certificates\[0\]: revokes nothing.* \(line 5\)$/,
      entry,
    );
  const subjects = JSON.stringify(principal({ subjects: ["revoked:web"] }));
  assert.throws(() => parseAccessFile(subjects), /only certificates can be revoked/);
  assert.not.throws(() => parseAccessFile(JSON.stringify(principal({ tokens: [hash], hold: ["revoked:"] }))));
});

test("an entry that cannot match what it seems to gets a warning with its line", () => {
  const ofEmpty = `sha256:${createHash("sha256").digest("hex")}`;
  const cases: readonly (readonly [fields: object, warning: string | null])[] = [
    [{ certificates: ["*.example.com", "Billing Service", "spiffe://a/b"], hold: ["", "büro/", "a b/"] }, null],
    [{ hold: ["a/", "billing/*"] }, "line 6: principals.billing.hold[1] contains *"],
    [{ see: [" a/"] }, "line 5: principals.billing.see[0] begins or ends with white space"],
    [{ manage: ["a\u200B/"] }, "line 5: principals.billing.manage[0] contains an invisible"],
    [{ certificates: ["billing "] }, "line 5: principals.billing.certificates[0] begins or ends with white space"],
    [{ certificates: ["spiffe://a/*"] }, "line 5: principals.billing.certificates[0] contains *"],
    [{ certificates: ["CN=billing"] }, "line 5: principals.billing.certificates[0] must be the name alone"],
    [{ tokens: [ofEmpty] }, "line 5: principals.billing.tokens[0] is the hash of an empty token"],
    [{ subjects: ["web"] }, "line 4: principals.billing.subjects matches no client"],
    [{ tokens: [] }, "line 3: principals.billing matches no client"],
  ];
  for (const [fields, warning] of cases) {
    const file = principal("tokens" in fields ? fields : { ...fields, tokens: [hash] });
    const { warnings, faults } = parseAccessFile(JSON.stringify(file, null, 1));
    assert.equal([faults, warnings.map((each) => each.slice(0, warning?.length))], [[], warning ? [warning] : []]);
  }
});

test.run();
