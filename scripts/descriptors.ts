// `npm run generate`: writes the descriptors of all client services to the file in its argument, as one
// google.protobuf.FileDescriptorSet. Concatenating two sets gives a valid set.

import { execSync } from "node:child_process";
import { writeFileSync } from "node:fs";

const [target] = process.argv.slice(2);
if (target === undefined) throw new Error("usage: node scripts/descriptors.ts FILE");

/** Through a shell, because `buf` is a `.cmd` file on Windows. */
const compile = (input: string) =>
  execSync(`buf build ${input} --as-file-descriptor-set --exclude-source-info -o "-#format=binpb"`);

const sets = ["--path proto/com --path proto/lowkey --path proto/lockmgr/v1", "node_modules/grpc-health-check/proto"];
writeFileSync(target, Buffer.concat(sets.map(compile)));
