// A client of the SDK with a fake service. Both exist only while `use` runs.

import { type Client, type ConnectOptions, connect, type LockError } from "../../src/client/index.ts";
import { type FakeService, withFake } from "./fake-service.ts";
import { patient } from "./time.ts";

export type Use = (client: Client, fake: FakeService) => Promise<void>;

export const withClient = (use: Use, options: ConnectOptions = patient, overrides: Partial<FakeService> = {}) =>
  withFake(async (fake) => {
    Object.assign(fake, overrides);
    await using client = await connect(fake.endpoint, options);
    await use(client, fake);
  });

export const codeOf = (error: unknown) => (error as LockError).code;
