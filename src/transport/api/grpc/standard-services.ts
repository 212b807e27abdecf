// Health and reflection, from their libraries. The libraries expect the calls of grpc-js, so they get an object with
// the parts of such a call that they use. Each library is loaded when its first call arrives.

import { EventEmitter } from "node:events";
import { createRequire } from "node:module";
import { toBinary } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { type Server, type ServiceDefinition, status } from "@grpc/grpc-js";
import type * as Reflection from "@grpc/reflection";
import type * as Health from "grpc-health-check";
import { descriptors } from "../descriptors.ts";
import type { GrpcCall, Service, Services } from "./call.ts";
import { type GrpcError, grpcError } from "./errors.ts";
import { bidiStream, malformedRequest, type Receiver, singleRequest } from "./services.ts";

/** The type of each method of a library, by path. */
type Methods = Readonly<Record<string, Service["type"]>>;

const healthMethods: Methods = {
  "/grpc.health.v1.Health/Check": "unary",
  "/grpc.health.v1.Health/List": "unary",
  "/grpc.health.v1.Health/Watch": "serverStream",
};

const reflectionMethods: Methods = {
  "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo": "bidiStream",
  "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": "bidiStream",
};

/**
 * Adds `grpc.health.v1` for the services with these full names, and returns the function that tells it whether the node
 * is ready. The service `liveness` is always SERVING, because a restart does not help a node that has no quorum.
 */
export function addHealth(services: Services, named: readonly string[]) {
  // The empty name stands for the node.
  const names = ["", ...named];
  let health: Health.HealthImplementation | undefined;
  let wasReady = false;
  const current = (): Health.ServingStatus => (wasReady ? "SERVING" : "NOT_SERVING");
  addOnDemand(services, healthMethods, () => {
    const { HealthImplementation } = createRequire(import.meta.url)("grpc-health-check") as typeof Health;
    const initial = Object.fromEntries(names.map((name) => [name, current()]));
    health = new HealthImplementation({ ...initial, liveness: "SERVING" });
    return health;
  });
  return (isReady: boolean): void => {
    if (isReady === wasReady) return;
    wasReady = isReady;
    for (const name of names) health?.setStatus(name, current());
  };
}

/**
 * Adds server reflection, v1 and v1alpha, which grpcurl and similar tools need. It serves the descriptors as the
 * compiler made them, because strict clients accept nothing less.
 */
export function addReflection(services: Services, listed: readonly string[]): void {
  addOnDemand(services, reflectionMethods, () => {
    const { ReflectionService } = createRequire(import.meta.url)("@grpc/reflection") as typeof Reflection;
    const fileDescriptorProtos = descriptors.file.map((file) => Buffer.from(toBinary(FileDescriptorProtoSchema, file)));
    // The library reads only the descriptors from the definition that proto-loader would return.
    const described = { services: { fileDescriptorProtos } } as never;
    return new ReflectionService(described, { services: [...listed] });
  });
}

interface Library {
  addToServer(server: Pick<Server, "addService">): void;
}

type Method = ServiceDefinition[string];
/** A handler of grpc-js. It gets `respond` only if there is one response. */
type Handle = (call: object, respond?: (error: GrpcError | null, response?: unknown) => void) => void;
type Loaded = Map<string, { readonly method: Method; readonly handle: Handle }>;

function addOnDemand(services: Services, methods: Methods, load: () => Library): void {
  const loaded: Loaded = new Map();
  for (const [path, type] of Object.entries(methods)) {
    const begin = (call: GrpcCall): Receiver<Buffer> => {
      try {
        if (!loaded.has(path)) load().addToServer(asServer(loaded));
      } catch (error) {
        // An upgrade may be replacing its files, or no descriptor is free. The next call tries again.
        const { code, name } = error as NodeJS.ErrnoException;
        call.abort({ code: status.UNAVAILABLE, details: `the node cannot load this service: ${code ?? name}` });
        return { received: () => undefined, halfClosed: () => undefined };
      }
      const { method, handle } = loaded.get(path) as NonNullable<ReturnType<Loaded["get"]>>;
      call.endAtStop();
      return receiverOf(call, method, handle);
    };
    // They show the health and the schemas of the service, and nothing of its clients.
    const method = { path, decode: (bytes: Buffer) => bytes, toError: grpcError, meter: null, isPublic: true };
    const serveOne = (call: GrpcCall, bytes: Buffer): void => begin(call).received(bytes, bytes);
    services.set(path, type === "bidiStream" ? bidiStream(method, begin) : singleRequest(type, method, serveOne));
  }
}

/** Returns an object to which a library can add its service. */
const asServer = (loaded: Loaded): Pick<Server, "addService"> => ({
  addService: (definition, handlers) => {
    for (const [name, method] of Object.entries(definition)) {
      // Some libraries use the name of the .proto file, others begin it in lower case.
      const handle = (handlers[name] ?? handlers[method.originalName ?? ""]) as Handle | undefined;
      if (handle !== undefined) loaded.set(method.path, { method, handle });
    }
  },
});

function receiverOf(stream: GrpcCall, method: Method, handle: Handle): Receiver<Buffer> {
  const call = Object.assign(new EventEmitter(), {
    write: (message: unknown) => {
      // A slow consumer sends no more requests until it has read this.
      stream.pause();
      stream.send(method.responseSerialize(message), () => stream.resume());
    },
    end: () => stream.end(),
  });
  const respond = (error: GrpcError | null, response?: unknown): void => {
    if (error !== null) return stream.abort(error);
    call.write(response);
    call.end();
  };
  // Libraries stop sending then, whatever the reason is.
  stream.onClose = () => call.emit("cancelled");
  if (method.requestStream) handle(call);
  return {
    received: (bytes) => {
      let request: unknown;
      try {
        request = method.requestDeserialize(Buffer.from(bytes));
      } catch {
        return stream.abort(malformedRequest(method.path));
      }
      try {
        if (method.requestStream) call.emit("data", request);
        else handle(Object.assign(call, { request }), method.responseStream ? undefined : respond);
      } catch (error) {
        stream.abort({ code: status.INTERNAL, details: (error as Error).message });
      }
    },
    halfClosed: () => void call.emit("end"),
  };
}
