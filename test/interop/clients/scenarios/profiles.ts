// What a program takes from a profile, and not from its environment. The protocol suite has the samples (C13).

import { newProfile } from "../../../support/profiles.ts";
import { expect, patient, type Scenario } from "../scenario.ts";

export const profileScenarios: readonly Scenario[] = [
  {
    rule: "a client reads only the profile that the program names, and no variable of the command line",
    env: ["PROFILE", "ENDPOINTS", "CA", "TOKEN_FILE"].map((name) => `LOCKMGR_${name}=/no/such/file`),
    connect: { isLazy: true },
    run: async ({ send, proxy, hold }) => {
      const { profile, save } = newProfile();
      save("lockmgr.env", `LOCKMGR_ENDPOINTS=127.0.0.1:${proxy.port}`);
      await expect(send({ op: "close" }));
      await expect(send({ op: "connect" }), { error: "INVALID" });
      await expect(send({ op: "connect", profile, isLazy: true }));
      await expect(send({ op: "close" }));
      await expect(send({ op: "connect", profile, ...patient }));
      await expect((await hold()).unlock());
    },
  },
];
