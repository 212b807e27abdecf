// Checks the OpenAPI document and its examples with a third-party linter.

import { createConfig, lintFromString } from "@redocly/openapi-core";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { openApi } from "../../src/transport/api/http/openapi.ts";
import { settings } from "./transport/api/scripted-gateway.ts";

const test = suite("server/openapi");

/**
 * The schemas of requests declare themselves whether unknown fields are allowed. Parts of them describe only some
 * fields.
 */
const valid = { severity: "error", allowAdditionalProperties: true } as const;

const lint = async (document: object): Promise<string[]> => {
  const config = await createConfig({
    extends: ["recommended-strict"],
    rules: {
      "no-invalid-media-type-examples": valid,
      "no-invalid-parameter-examples": valid,
      "no-invalid-schema-examples": valid,
      // It takes two choices for overlapping if both allow null for a third field.
      "no-illogical-composition-keywords": "off",
      "operation-operationId": "error",
      "tag-description": "error",
    },
  });
  const problems = await lintFromString({ source: JSON.stringify(document), config });
  return problems.map(({ ruleId, message, location }) => `${ruleId}: ${message} (${location[0]?.pointer})`);
};

test("the linter reports no problem", async () => {
  assert.equal(await lint(openApi(settings())), []);
});

test("the linter reports an example that does not match its schema", async () => {
  const broken = JSON.stringify(openApi(settings())).replaceAll('"wait_ms":30000', '"wait":30000');
  assert.ok((await lint(JSON.parse(broken))).some((problem) => problem.startsWith("no-invalid-media-type-examples")));
});

test.run();
