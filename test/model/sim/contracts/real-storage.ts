// The real storage by itself, and helpers for its contracts.

import type { IoActor } from "../../../../src/host/io-actor.ts";
import { startStorage } from "../../../../src/storage/start.ts";
import { settingsOf, testContext } from "../../../server/transport/actor-context.ts";
import { everyTurn, until } from "../../../support/patience.ts";
import type { Said } from "./model-disk.ts";

/**
 * Starts the real storage and collects its messages, of which `loaded` is the last one at the start. `onSaid` is called
 * for each message when it is sent.
 */
export async function startReal(dataDir: string, said: Said[], onSaid: (one: Said) => void) {
  const room = testContext<"storage">(settingsOf({ dataDir }));
  const storage: IoActor<"storage"> = await startStorage({
    ...room,
    post: (to, message) => {
      const one: Said = { to, message };
      said.push(one);
      onSaid(one);
    },
  });
  await until("the log is loaded", () => said.some(({ message }) => message.type === "loaded"), everyTurn);
  return { storage, failures: room.failures };
}
