// The result that `withLock` records for an Observable of the real RxJS, of which the SDK knows nothing.

import { createRequire } from "node:module";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { cachedFolder, installOnce } from "../support/cache.ts";
import { fetchStep, throwIfFailed } from "../support/fetching.ts";
import { suite } from "../support/suite.ts";
import { patient } from "./time.ts";
import { withClient } from "./with-client.ts";

const test = suite("observables");

interface Rxjs {
  defer(work: () => Promise<unknown>): object;
  lastValueFrom(observable: object): Promise<unknown>;
}

async function installRxjs(): Promise<Rxjs> {
  const spec = "rxjs@7.8.2";
  const folder = cachedFolder("rxjs", spec);
  const install = (cwd: string) =>
    fetchStep("npm", ["install", "--prefix", cwd, "--ignore-scripts", "--no-audit", spec], { cwd });
  throwIfFailed(await installOnce(folder, install));
  return createRequire(join(folder, "package.json"))("rxjs");
}

test("an Observable has a result only if the function waits for its end", async () => {
  const { defer, lastValueFrom } = await installRxjs();
  const [good, bad] = [defer(() => Promise.resolve(1)), defer(() => Promise.reject(new RangeError("secret")))];
  await withClient(
    async (client, node) => {
      for (const use of [() => bad, () => ({ rows: [bad] }), () => lastValueFrom(good), () => lastValueFrom(bad)]) {
        await client.withLock<unknown>("a", { recordResult: true }, use).catch(() => undefined);
      }
      assert.equal(
        node.values("release").map(({ result }) => result?.outcome?.value),
        [undefined, undefined, true, "RangeError"],
      );
    },
    { ...patient, logger: { warn: () => undefined } },
  );
});

test.run();
