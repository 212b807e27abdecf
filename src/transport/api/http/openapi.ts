// Serves the OpenAPI document, which `npm run generate` writes. Each node sets in it what depends on its settings: the
// version, and the limits of a ttl.

import { readFileSync } from "node:fs";
import type { FastifyInstance } from "fastify";
import type { Settings } from "../../../config/settings.ts";
import { protoFile } from "../descriptors.ts";
import { leaseTtl, lockTtl, type NumberLimit, number, ttlSecondsMax } from "../limits.ts";
import { addRoute, openApiPath } from "./server.ts";

export type JsonSchema = Readonly<Record<string, unknown>>;

export function addOpenApi(app: FastifyInstance, settings: Settings): void {
  let text: string | undefined;
  addRoute(app, {
    method: "GET",
    url: openApiPath,
    handler: (_request, reply) => {
      text ??= JSON.stringify(openApi(settings));
      return reply.type("application/json").send(text);
    },
  });
}

/** The document of a node with these settings. */
export function openApi(settings: Settings): object {
  const document = JSON.parse(readFileSync(protoFile("openapi.json"), "utf8"));
  document.info.version = settings.version;
  const { schemas } = document.components;
  const createLease = document.paths["/v1/lease"].post.requestBody.content["application/json"].schema;
  const ttlOf = (name: string) => schemas[`${name}Request`].properties.ttl_ms;
  for (const name of ["OpenLease", "SetLeaseTtl", "Detach"]) setLimit(ttlOf(name), leaseTtl(settings));
  for (const name of ["Acquire", "AcquireOne", "TakeOver", "TakeOverOne"]) setLimit(ttlOf(name), lockTtl(settings));
  setLimit(createLease.properties.ttl_seconds, number(1, ttlSecondsMax(settings)));
  return document;
}

/** Replaces the limits of a ttl by those of this node. */
function setLimit(schema: { readonly type: string | readonly string[] }, limit: NumberLimit): void {
  const isNullable = schema.type.includes("null");
  const { type, ...range } = numberSchema(limit, true);
  Object.assign(schema, { pattern: undefined, ...range, type: isNullable ? [type, "null"].flat() : type });
}

/**
 * A number within its limits. They also apply to a number in a string: the pattern allows every count of digits that
 * cannot exceed them.
 */
export function numberSchema({ min, max }: NumberLimit, mayBeString: boolean): JsonSchema {
  const range = { format: "int64", minimum: min, maximum: max };
  const digitsMin = min <= 1 ? 1 : String(min - 1).length + 1;
  const digitsMax = String(max + 1).length - 1;
  if (!mayBeString || digitsMin > digitsMax) return { type: "integer", ...range };
  const digits = `[1-9][0-9]{${digitsMin - 1},${digitsMax - 1}}`;
  return { type: ["integer", "string"], ...range, pattern: min === 0 ? `^(0|${digits})$` : `^${digits}$` };
}
