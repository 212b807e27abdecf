// Talks to Maven Central. An upload is only validated, and stays private until `publish`. The Maven plugin of Central
// cannot publish it in a later step. See https://central.sonatype.org/publish/publish-portal-api.

import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fail } from "./commands.ts";
import { pathOf, sourceTag } from "./maven-bundle.ts";
import { version } from "./versions.ts";

const {
  CENTRAL_USERNAME,
  CENTRAL_PASSWORD,
  CENTRAL_PORTAL_URL = "https://central.sonatype.com",
  CENTRAL_REPOSITORY_URL = "https://repo.maven.apache.org/maven2",
} = process.env;
const pollMs = 2_000;

export function checkCredentials(): void {
  if (!CENTRAL_USERNAME || !CENTRAL_PASSWORD) {
    fail("set CENTRAL_USERNAME and CENTRAL_PASSWORD to a user token of Maven Central");
  }
}

/** Whether Central has the artifacts of this commit. Fails if it has those of another one under the same version. */
export async function isOnCentral(group: string, commit: string): Promise<boolean> {
  const id = `${group}:lockmgr-parent:${version}`;
  // Central publishes all files of a bundle or none.
  const { status, text } = await send(`${CENTRAL_REPOSITORY_URL}/${pathOf(group, "lockmgr-parent")}.pom`);
  if (status === 404) return false;
  if (status !== 200) fail(`the look-up of ${id} failed: status ${status}`);
  if (!text.includes(sourceTag(commit))) fail(`${id} is already published with other contents; choose a new version`);
  console.log(`${id} is already published`);
  return true;
}

/** Returns the id of the deployment, when Central has validated it. */
export async function upload(bundle: string): Promise<string> {
  const body = new FormData();
  body.append("bundle", new Blob([readFileSync(bundle)]), basename(bundle));
  const id = (await post("upload?publishingType=USER_MANAGED", body)).trim();
  await untilState(id, "VALIDATED", ["PENDING", "VALIDATING"]);
  return id;
}

export async function publish(id: string): Promise<void> {
  await post(`deployment/${id}`);
  await untilState(id, "PUBLISHED", ["VALIDATED", "PUBLISHING"]);
}

async function untilState(id: string, wanted: string, before: readonly string[]): Promise<void> {
  console.log(`Waiting until the deployment ${id} on Maven Central is ${wanted}`);
  for (;;) {
    const { deploymentState, errors } = JSON.parse(await post(`status?id=${id}`));
    if (deploymentState === wanted) return;
    if (!before.includes(deploymentState)) {
      fail(`the deployment ${id} on Maven Central is ${deploymentState}: ${JSON.stringify(errors ?? {}, null, 2)}`);
    }
    await pause(pollMs);
  }
}

async function post(path: string, body: FormData | null = null): Promise<string> {
  const url = `${CENTRAL_PORTAL_URL}/api/v1/publisher/${path}`;
  const authorization = `Bearer ${Buffer.from(`${CENTRAL_USERNAME}:${CENTRAL_PASSWORD}`).toString("base64")}`;
  const { status, text } = await send(url, { method: "POST", headers: { authorization }, body });
  if (status >= 300) fail(`${url} failed: status ${status} ${text}`);
  return text;
}

async function send(url: string, { headers, ...options }: RequestInit & { headers?: Record<string, string> } = {}) {
  try {
    // The other steps block this process for minutes, so it would not notice that an idle connection has ended.
    const response = await fetch(url, { ...options, headers: { ...headers, connection: "close" } });
    return { status: response.status, text: await response.text() };
  } catch (error) {
    const { cause, message } = error as Error & { cause?: Error };
    fail(`${url} failed: ${cause?.message || message}`);
  }
}
