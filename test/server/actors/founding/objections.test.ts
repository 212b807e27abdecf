// What a node answers to a cluster that asks whether it could join.

import * as assert from "uvu/assert";
import type { Contact } from "../../../../src/actors/core/messages.ts";
import { regionId } from "../../../../src/actors/core/scalars.ts";
import { objectionTo } from "../../../../src/actors/founding/other-cluster.ts";
import { start } from "../../../../src/actors/founding/state.ts";
import { suite } from "../../../support/suite.ts";
import { configOf } from "../config.ts";

const test = suite("founding/objections");

function answer(founding: "join" | "afterAsking", changes: Partial<Contact>, differing: string | null = null): string {
  const config = configOf({ node: { founding } });
  const { clusterId, regionId: toRegion } = config.cluster;
  const contact = { uid: "theirs", clusterId, toRegion, toNode: null, isProven: false, ...changes } as Contact;
  const objection = objectionTo(start(config), contact, differing);
  return objection.type === "reason" ? objection.reason : objection.type;
}

test("an empty node objects to other settings", () => {
  assert.is(answer("join", {}), "none");
  assert.is(answer("join", { clusterId: "staging" }), "it has another CLUSTER_ID");
  assert.is(answer("join", { toRegion: regionId("elsewhere") }), "it has another REGION_ID");
  assert.is(answer("join", {}, "TTL_MS_MAX"), "its setting TTL_MS_MAX differs from that of the cluster");
});

test("a node without JOIN and peers objects unless the caller has proved that it is a node", () => {
  assert.match(answer("afterAsking", {}), "it cannot tell the nodes of this cluster from its own clients");
  assert.is(answer("afterAsking", { isProven: true }), "none");
});

test.run();
