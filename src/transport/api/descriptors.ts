// The descriptors of all services for clients, as the compiler made them from the .proto files (`npm run generate`).
// Server reflection serves them, and JSON is read and written by them.

import { readFileSync } from "node:fs";
import { createFileRegistry, type DescMessage, type DescMethod, fromBinary } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";
import { installedFile } from "../../system/installation.ts";

/** A file in the folder `proto` of the package. This module runs as `dist/src/transport/api/descriptors.js`. */
export const protoFile = (name: string): URL => installedFile(`proto/${name}`);

export const descriptors = fromBinary(FileDescriptorSetSchema, readFileSync(protoFile("services.binpb")));

export const registry = createFileRegistry(descriptors);

/** The message with a full name, for instance "lockmgr.v1.Demand". */
export const messageNamed = (name: string): DescMessage => known(registry.getMessage(name), name);

/** The method with a full name, for instance "lockmgr.v1.LockService/Acquire". */
export function methodNamed(name: string): DescMethod {
  const [service = "", method] = name.split("/");
  return known(
    registry.getService(service)?.methods.find((each) => each.name === method),
    name,
  );
}

function known<Descriptor>(found: Descriptor | undefined, name: string): Descriptor {
  if (found === undefined) throw new Error(`proto/services.binpb does not describe ${name}`);
  return found;
}
