import { suite } from "uvu";
import * as assert from "uvu/assert";
import { readTracing } from "../../../src/config/otlp.ts";
import { settingsOf } from "./builders.ts";

const test = suite("config OTLP");

const on = { OTEL_EXPORTER_OTLP_ENDPOINT: "http://collector:4318" };

test("tracing is on only if a variable asks for it, and none forbids it", () => {
  const cases: readonly (readonly [Record<string, string>, string | null])[] = [
    [{ OTEL_SERVICE_NAME: "a", OTEL_TRACES_EXPORTER: "zipkin" }, null],
    [on, "http/protobuf"],
    [{ OTEL_TRACES_EXPORTER: "otlp", OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }, "grpc"],
    [
      { OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: "https://a/b", OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: "http/json" },
      "http/json",
    ],
    [{ OTEL_TRACES_EXPORTER: "OTLP", OTEL_EXPORTER_OTLP_PROTOCOL: "GRPC" }, "grpc"],
    [{ ...on, OTEL_TRACES_EXPORTER: "none" }, null],
    [{ ...on, OTEL_TRACES_SAMPLER: "ALWAYS_ON" }, "http/protobuf"],
    [{ OTEL_EXPORTER_OTLP_ENDPOINT: "collector:4317", OTEL_EXPORTER_OTLP_PROTOCOL: "grpc" }, "grpc"],
    [{ ...on, OTEL_SDK_DISABLED: "TRUE" }, null],
  ];
  for (const [env, protocol] of cases) {
    const problems: string[] = [];
    assert.equal([readTracing(env, problems)?.protocol ?? null, problems], [protocol, []], JSON.stringify(env));
  }
});

test("an unknown value causes a warning that names it, and no problem", () => {
  for (const [name, value, protocol, shown = value] of [
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4318", null],
    ["OTEL_EXPORTER_OTLP_ENDPOINT", `htp://me:${"x".repeat(90)}@a.test`, null, "htp://me:***@a.test"],
    ["OTEL_EXPORTER_OTLP_PROTOCOL", "http", "http/protobuf"],
    ["OTEL_TRACES_EXPORTER", "zipkin", null],
    ["OTEL_TRACES_EXPORTER", "otlp, console", "http/protobuf", "console"],
    ["OTEL_TRACES_SAMPLER", "xray", "http/protobuf"],
    ["OTEL_TRACES_SAMPLER_ARG", "10", "http/protobuf"],
    ["OTEL_BSP_SCHEDULE_DELAY", "5s", "http/protobuf"],
    ["OTEL_BSP_MAX_QUEUE_SIZE", "0", "http/protobuf"],
  ] as const) {
    const env = { NODE_ID: "a", ...on, OTEL_TRACES_SAMPLER: "TraceIdRatio", [name]: value };
    const { tracing, warnings = [] } = settingsOf([], env);
    assert.equal([tracing?.protocol ?? null, warnings.length], [protocol, 1], name);
    assert.match(warnings.join(), `${name}: "${shown}" is ignored; it must be `);
  }
});

test("a sampler is a ratio, and follows the caller by default", () => {
  for (const [sampler, argument, ...expected] of [
    ["", "0.5", 1, true],
    ["always_on", "0.5", 1, false],
    ["ParentBased_Always_Off", "", 0, true],
    ["traceidratio", "0", 0, false],
    ["traceidratio", "", 1, false],
    ["parentbased_traceidratio", "0.25", 0.25, true],
  ] as const) {
    const tracing = readTracing({ ...on, OTEL_TRACES_SAMPLER: sampler, OTEL_TRACES_SAMPLER_ARG: argument }, []);
    assert.equal([tracing?.ratio, tracing?.isParentBased], expected, sampler);
  }
});

test("the variables of batches and limits are read, and a limit for spans precedes the general one", () => {
  const env = {
    OTEL_BSP_SCHEDULE_DELAY: "0",
    OTEL_BSP_EXPORT_TIMEOUT: "2",
    OTEL_BSP_MAX_QUEUE_SIZE: "4",
    OTEL_BSP_MAX_EXPORT_BATCH_SIZE: "3",
    OTEL_ATTRIBUTE_COUNT_LIMIT: "5",
    OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT: "6",
    OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT: "7",
  };
  const { batch, spanLimits } = readTracing({ ...on, ...env }, []) ?? {};
  assert.equal(batch, { scheduledDelayMillis: 0, exportTimeoutMillis: 2, maxQueueSize: 4, maxExportBatchSize: 3 });
  assert.equal(spanLimits, { attributeCountLimit: 5, attributeValueLengthLimit: 7 });
});

test.run();
