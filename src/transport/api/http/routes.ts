// The HTTP routes of the native interface, from the table of methods. The server and the OpenAPI document use them.

import { type Style, surfaceOf } from "../v1/methods.ts";

export interface NativeRoute {
  readonly verb: "GET" | "POST" | "DELETE";
  /** As in OpenAPI. A colon at the end is followed by the custom verb. */
  readonly path: string;
  /** "lockmgr.v1.Service/Method". */
  readonly call: string;
  readonly style: Style;
  /**
   * Whether it acquires the single lock in its path. Then the fields of the demand are fields of the request itself.
   */
  readonly single: boolean;
}

export const nativeRoutes: readonly NativeRoute[] = [...surfaceOf].flatMap(([call, { routes, style = "response" }]) =>
  routes.map((route) => {
    const [verb, path] = route.split(" ") as [NativeRoute["verb"], string];
    return { verb, path, call, style, single: style === "acquired" && path.startsWith("/v1/locks/{name}") };
  }),
);
