import * as assert from "uvu/assert";
import { LimitHits, limitHitMs, limitHitsIn } from "../../../src/transport/limit-hits.ts";
import { identityOf } from "../../../src/transport/security/access-file.ts";
import { suite } from "../../support/suite.ts";

const test = suite("transport/limit-hits");

test("a rejection at a limit is reported for 30 s, and other results are not", () => {
  let now = 0;
  const hits = new LimitHits(() => now);
  const web = { identity: identityOf("web", {}) };
  hits.note(web, { type: "quota", quota: "share", limit: 1 });
  hits.note(web, { type: "refused", refusal: "overloaded" });
  hits.note(web, { type: "quota", quota: "bytes", limit: 1 });
  now = limitHitMs - 1;
  assert.equal(limitHitsIn(hits.inspect()), [{ principal: "web", limit: "bytes" }]);
  hits.note(web, { type: "rateLimited", limit: 1 });
  now = limitHitMs;
  assert.equal(limitHitsIn(hits.inspect()), [{ principal: "web", limit: "per_second" }]);
});

test.run();
