// `npm run containers`: validates the Dockerfile and the compose files. If a container engine is running, builds the
// image and runs it. Otherwise these checks count as skipped.

import { deepEqual } from "node:assert/strict";
import { parseYaml } from "@redocly/openapi-core";
import { newReport } from "../support/report.ts";
import { compose, docker } from "./docker.ts";
import { checkDockerfile } from "./dockerfile.ts";
import { checkOnEngine } from "./on-engine.ts";
import { usePrograms, withTools } from "./tools.ts";

const composeFiles = [
  "docker-compose.yml",
  "docker-compose.yml:docker-compose-tls.yml",
  "docker-compose-cluster.yml",
  "docker-compose-observability.yml",
];

const report = newReport();
checkDockerfile(report);
await withTools(report, "the image and the compose files work", async () => {
  await usePrograms("docker-compose");
  for (const file of composeFiles) {
    await report.rule(`${file} follows the compose specification`, async () => {
      const { services } = parseYaml(await compose(file, "config")) as { services: object };
      // Compose accepts and ignores every field that begins with "x-".
      const ignored = Object.values(services)
        .flatMap(Object.keys)
        .filter((field) => field.startsWith("x-"));
      deepEqual(ignored, []);
      const misbuilt = Object.values(services).filter(({ build, image }) => Boolean(build) === Boolean(image));
      deepEqual(misbuilt, [], "a service that builds names no image, because parallel builds of one tag collide");
    });
  }
  const engine = await docker("version", "--format", "{{.Server.Version}}");
  if (engine.code === 0) await checkOnEngine(report);
  else report.skip("the image builds, and runs alone and with the compose files", "container-engine");
});
console.log(`\n${report.sum()}`);
process.exit(report.failures() > 0 ? 1 : 0);
