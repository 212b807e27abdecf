// The settings with which the threads of a node start. They are the configured ones, completed by what the data
// directory and the cluster say.

import type { NodeConfig } from "../actors/core/config.ts";
import type { Discovery } from "../actors/core/messages.ts";
import { readFlags } from "../config/flags.ts";
import { unquoted } from "../config/kinds.ts";
import type { SettingsResult } from "../config/parse.ts";
import type { Settings } from "../config/settings.ts";
import { type Environment, flagOf } from "../config/table.ts";
import { exitCodes, StartError } from "../host/io-actor.ts";
import { recordOtherCluster, regionIn } from "../storage/data-directory.ts";

export interface Source {
  readonly argv: readonly string[];
  readonly env: Environment;
  /** Reads the settings from `argv` and this environment. */
  readonly read: (env: Environment) => SettingsResult;
}

/** A node that joins without REGION_ID keeps the region that it has taken. Throws a `StartError`. */
export function firstSettings(configured: Settings, source: Source): Settings {
  const written = [readFlags(source.argv).given.get(flagOf("REGION_ID")), source.env.REGION_ID];
  const isSet = written.some((text = "") => unquoted(text.trim()) !== "");
  if (isSet || configured.join.length === 0) return configured;
  return inRegion(regionIn(configured.dataDir) ?? configured.config.cluster.regionId, source);
}

/** The settings after a discovery. Throws a `StartError` if the node must not start again. */
export function settingsAfter(discovery: Discovery, settings: Settings, source: Source): Settings {
  if (discovery.type === "otherCluster") {
    // The storage actor then finds out whether the data may be discarded.
    recordOtherCluster(settings.dataDir, discovery.caller);
    return settings.join.length > 0 ? settings : withFounding(settings, "never");
  }
  const [region, ...others] = discovery.regions;
  if (region !== undefined && others.length === 0) return inRegion(region, source);
  throw new StartError(
    `REGION_ID: not set, but the cluster has the regions ${discovery.regions.join(", ")}; set it to one of them, or to the name of a new region`,
    exitCodes.usage,
  );
}

const withFounding = ({ config, ...rest }: Settings, founding: NodeConfig["founding"]): Settings => ({
  ...rest,
  config: { ...config, node: { ...config.node, founding } },
});

function inRegion(region: string, { env, read }: Source): Settings {
  const result = read({ ...env, REGION_ID: region });
  if ("settings" in result) return withFounding(result.settings, "joinInAnyRegion");
  const problems = "problems" in result ? result.problems : [];
  throw new StartError(`this node belongs to region ${region}: ${problems.join("; ")}`, exitCodes.usage);
}
