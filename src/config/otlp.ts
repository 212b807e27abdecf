// Reads the standard variables of OpenTelemetry: whether a node exports spans, which ones, and how. Its exporters read
// only their own variables, such as the headers. As the specification demands, no value stops the node: other programs
// often share these variables.

import { quoted } from "./kinds.ts";
import type { OtlpProtocol, Tracing } from "./settings.ts";
import type { Environment } from "./table.ts";

const protocols: readonly OtlpProtocol[] = ["http/protobuf", "http/json", "grpc"];
const samplers = ["always_on", "always_off", "traceidratio"].flatMap((name) => [`parentbased_${name}`, name]);
const integerMax = 2 ** 31 - 1;

/** Null: tracing is off. Adds to `warnings` each value that is ignored. */
export function readTracing(env: Environment, warnings: string[]): Tracing | null {
  const textOf = (name: string): string => env[name]?.trim() ?? "";
  /** The variable for traces if it is set, otherwise the one for all signals. */
  const nameOf = (option: string): string =>
    textOf(`OTEL_EXPORTER_OTLP_TRACES_${option}`) === ""
      ? `OTEL_EXPORTER_OTLP_${option}`
      : `OTEL_EXPORTER_OTLP_TRACES_${option}`;
  const ignore = (name: string, allowed: string, value = textOf(name)): void =>
    void warnings.push(`${name}: ${quoted(value)} is ignored; it must be ${allowed}`);
  /** The first word is the default. */
  const choose = <Word extends string>(name: string, words: readonly Word[]): Word => {
    const word = words.find((each) => each === textOf(name).toLowerCase());
    if (word === undefined && textOf(name) !== "") ignore(name, `one of ${words.join(", ")}; ${words[0]} applies`);
    return word ?? (words[0] as Word);
  };
  /** The first of `names` that has a valid value, as the SDK's `option`. */
  const integer = (option: string, min: number, ...names: readonly string[]): Record<string, number> => {
    for (const name of names.filter((each) => textOf(each) !== "")) {
      const value = Number(textOf(name));
      if (Number.isInteger(value) && value >= min && value <= integerMax) return { [option]: value };
      ignore(name, `an integer from ${min} to ${integerMax}`);
    }
    return {};
  };
  const ratioOf = (sampler: string): number => {
    if (!sampler.endsWith("ratio")) return sampler.endsWith("on") ? 1 : 0;
    const ratio = Number(textOf("OTEL_TRACES_SAMPLER_ARG") || 1);
    if (ratio >= 0 && ratio <= 1) return ratio;
    ignore("OTEL_TRACES_SAMPLER_ARG", "a number from 0 to 1; 1 applies");
    return 1;
  };
  const endpoint = textOf(nameOf("ENDPOINT"));
  const exporters = textOf("OTEL_TRACES_EXPORTER")
    .toLowerCase()
    .split(",")
    .flatMap((name) => name.trim() || []);
  const isWanted = endpoint !== "" || exporters.includes("otlp");
  if (!isWanted || textOf("OTEL_SDK_DISABLED").toLowerCase() === "true") return null;
  for (const name of exporters)
    if (name !== "otlp" && name !== "none") ignore("OTEL_TRACES_EXPORTER", "otlp or none", name);
  if (exporters.length > 0 && !exporters.includes("otlp")) return null;
  const protocol = choose(nameOf("PROTOCOL"), protocols);
  // With gRPC, an endpoint needs no scheme.
  const url = protocol === "grpc" && !endpoint.includes("://") ? `https://${endpoint}` : endpoint;
  if (endpoint !== "" && !(/^https?:\/\//i.test(url) && URL.canParse(url))) {
    ignore(nameOf("ENDPOINT"), "a URL with http:// or https://; tracing is off");
    return null;
  }
  const sampler = choose("OTEL_TRACES_SAMPLER", samplers);
  const limit = (option: string, name: string) => integer(option, 0, `OTEL_SPAN_${name}`, `OTEL_${name}`);
  return {
    protocol,
    ratio: ratioOf(sampler),
    isParentBased: sampler.startsWith("parentbased_"),
    batch: {
      ...integer("scheduledDelayMillis", 0, "OTEL_BSP_SCHEDULE_DELAY"),
      ...integer("exportTimeoutMillis", 1, "OTEL_BSP_EXPORT_TIMEOUT"),
      ...integer("maxQueueSize", 1, "OTEL_BSP_MAX_QUEUE_SIZE"),
      ...integer("maxExportBatchSize", 1, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE"),
    },
    // The spans of a node have no events or links.
    spanLimits: {
      ...limit("attributeCountLimit", "ATTRIBUTE_COUNT_LIMIT"),
      ...limit("attributeValueLengthLimit", "ATTRIBUTE_VALUE_LENGTH_LIMIT"),
    },
  };
}
