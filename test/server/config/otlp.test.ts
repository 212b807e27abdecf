import { suite } from "uvu";
import * as assert from "uvu/assert";
import { readOtlpProtocol } from "../../../src/config/otlp.ts";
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
    assert.equal([readOtlpProtocol(env, problems), problems], [protocol, []], JSON.stringify(env));
  }
});

test("an unknown value causes a warning that names it, and no problem", () => {
  for (const [name, value, protocol, shown = value] of [
    ["OTEL_EXPORTER_OTLP_ENDPOINT", "collector:4318", null],
    ["OTEL_EXPORTER_OTLP_PROTOCOL", "http", "http/protobuf"],
    ["OTEL_TRACES_EXPORTER", "zipkin", null],
    ["OTEL_TRACES_EXPORTER", "otlp, console", "http/protobuf", "console"],
    ["OTEL_TRACES_SAMPLER", "xray", "http/protobuf"],
    ["OTEL_TRACES_SAMPLER_ARG", "10", "http/protobuf"],
  ] as const) {
    const env = { NODE_ID: "a", ...on, OTEL_TRACES_SAMPLER: "TraceIdRatio", [name]: value };
    const { otlpProtocol, warnings = [] } = settingsOf([], env);
    assert.equal([otlpProtocol, warnings.length], [protocol, 1], name);
    assert.match(warnings.join(), `${name}: "${shown}" is ignored; it must be `);
  }
});

test.run();
