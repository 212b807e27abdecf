// The module that implements each actor. The entry point of a thread names its own actors, and its bundle has no others.

import { wallTime } from "../actors/core/scalars.ts";
import { withApplyTiming } from "../host/apply-timing.ts";
import { withBatchTimes } from "../host/batch-times.ts";
import { type ActorRegistry, ioActor, pureActor } from "../host/thread.ts";
import { now } from "../host/timers.ts";

export const clients: ActorRegistry["clients"] = async () => ioActor((await import("./api/clients.ts")).startClients);
export const gateway: ActorRegistry["gateway"] = async () =>
  pureActor((await import("../actors/gateway/receive.ts")).gateway);
export const peers: ActorRegistry["peers"] = async () => ioActor((await import("./peers/peers.ts")).startPeers);
export const raft: ActorRegistry["raft"] = async () => {
  const { raft, receiveAt } = await import("../actors/raft/receive.ts");
  const receive: typeof raft.receive = (state, message, at) => receiveAt(state, message, at, wallTime(Date.now()));
  return pureActor({ ...raft, receive }, withBatchTimes);
};
export const storage: ActorRegistry["storage"] = async () =>
  ioActor((await import("../storage/start.ts")).startStorage);
export const lock: ActorRegistry["lock"] = async () =>
  pureActor(withApplyTiming((await import("../actors/lock/receive.ts")).lock, now));
export const lease: ActorRegistry["lease"] = async () => pureActor((await import("../actors/lease/receive.ts")).lease);
export const region: ActorRegistry["region"] = async () =>
  pureActor((await import("../actors/region/receive.ts")).region);
export const founding: ActorRegistry["founding"] = async () => {
  const { founding, receiveAt } = await import("../actors/founding/receive.ts");
  const receive: typeof founding.receive = (state, message) => receiveAt(state, message, wallTime(Date.now()));
  return pureActor({ ...founding, receive });
};
export const history: ActorRegistry["history"] = async () =>
  ioActor((await import("../storage/history/history.ts")).startHistory);
