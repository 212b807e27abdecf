// Reads rendered manifests as objects, submits them to the API server, and finds routes and addresses in them.

import { equal, ok } from "node:assert/strict";
import { parseYaml } from "@redocly/openapi-core";
import type { Kubernetes } from "./kubernetes.ts";

export interface Rendered {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: {
    readonly name: string;
    readonly namespace?: string;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly data?: Readonly<Record<string, string>>;
  // Each caller casts `spec` to the part that it reads.
  readonly spec: Readonly<Record<string, unknown>>;
}

/** The documents of a manifest that are not empty. */
const documentsIn = (manifest: string): readonly { readonly text: string; readonly object: Rendered }[] =>
  manifest.split(/^---$/m).flatMap((text) => {
    const object = parseYaml(text) as Rendered | null | undefined;
    return object ? [{ text, object }] : [];
  });

export const objectsIn = (manifest: string): readonly Rendered[] => documentsIn(manifest).map(({ object }) => object);

interface Submission {
  readonly namespace: string;
  readonly isStored?: boolean;
  readonly accepted?: Set<string>;
}

/**
 * Applies each object of a manifest, by default as a dry run, and creates its namespace. Throws if the API server
 * rejects one. It gets the rendered text, so it also finds duplicate fields, which kubectl would drop. Dry runs against
 * the same stored objects can share a set `accepted`, and then send no request twice.
 */
export async function submit(
  { call }: Kubernetes,
  manifest: string,
  { namespace: fallback, isStored = false, accepted }: Submission,
): Promise<void> {
  const apply = async (path: string, text: string, isDryRun: boolean): Promise<void> => {
    if (accepted?.has(path + text)) return;
    const query = `fieldManager=test&force=true&fieldValidation=Strict${isDryRun ? "&dryRun=All" : ""}`;
    const { status, body } = await call("PATCH", `${path}?${query}`, text);
    if (status >= 300) throw new Error(`${path}: ${JSON.parse(body).message}`);
    accepted?.add(path + text);
  };
  const documents = documentsIn(manifest);
  ok(documents.length > 0, "the manifest has no objects");
  for (const name of new Set(documents.map(({ object }) => object.metadata.namespace ?? fallback)))
    await apply(
      `/api/v1/namespaces/${name}`,
      JSON.stringify({ apiVersion: "v1", kind: "Namespace", metadata: { name } }),
      false,
    );
  const paths = new Set<string>();
  for (const { text, object } of documents) {
    const { apiVersion, kind, metadata } = object;
    const group = apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion}`;
    const plural = `${kind.toLowerCase().replace(/(?<=[cr])y$/, "ie")}s`;
    const path = `${group}/namespaces/${metadata.namespace ?? fallback}/${plural}/${metadata.name}`;
    equal(paths.has(path), false, `${path} is rendered twice`);
    paths.add(path);
    await apply(path, text, !isStored);
  }
}

export interface Route {
  readonly name: string;
  readonly match?: readonly Match[];
  readonly route: readonly {
    readonly destination: { readonly host: string; readonly port: { readonly number: number } };
  }[];
  readonly retries?: { readonly attempts: number; readonly retryOn?: string };
  readonly timeout?: string;
}

interface Match {
  readonly port?: number;
  readonly uri?: { readonly prefix: string };
  readonly headers?: Readonly<Record<string, { readonly exact?: string; readonly prefix?: string }>>;
}

export interface Call {
  readonly path: string;
  readonly port: number;
  readonly headers?: Readonly<Record<string, string>>;
}

/** The route of a request: the first that matches, as in a proxy. */
export function routeOf(routes: readonly Route[], { path, port, headers = {} }: Call): Route | undefined {
  const fits = (match: Match): boolean =>
    (match.port === undefined || match.port === port) &&
    (match.uri === undefined || path.startsWith(match.uri.prefix)) &&
    Object.entries(match.headers ?? {}).every(([name, { exact, prefix }]) =>
      prefix === undefined ? headers[name] === exact : headers[name]?.startsWith(prefix),
    );
  return routes.find(({ match }) => match === undefined || match.some(fits));
}

/** The addresses of the nodes of a release that other regions must configure. */
export function nodesOf(objects: readonly Rendered[], namespace: string): readonly string[] {
  const nodes = objects.find(({ kind }) => kind === "StatefulSet");
  const { replicas, serviceName } = (nodes?.spec ?? {}) as { readonly replicas: number; readonly serviceName: string };
  return Array.from(
    { length: replicas },
    (_, number) => `${nodes?.metadata.name}-${number}.${serviceName}.${namespace}.svc.cluster.local:9091`,
  );
}

/** The value of an environment variable in a file of the config map. */
export const configValue = (objects: readonly Rendered[], file: string, variable: string): string =>
  new RegExp(`^${variable}=(.*)$`, "m").exec(
    objects.find(({ kind }) => kind === "ConfigMap")?.data?.[file] ?? "",
  )?.[1] ?? "";
