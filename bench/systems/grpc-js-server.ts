// The program of grpc-js.ts. It decodes no request, and encodes no response. Argument: the port.

import { type handleUnaryCall, Server, ServerCredentials } from "@grpc/grpc-js";

const responses = {
  OpenLease: Buffer.of(),
  // The field `granted`, with the token 1.
  Acquire: Buffer.of(0x0a, 2, 0x08, 1),
  Release: Buffer.of(),
};
const unchanged = (bytes: Buffer): Buffer => bytes;

const server = new Server({ "grpc.enable_channelz": 0 });
for (const [method, response] of Object.entries(responses)) {
  const respond: handleUnaryCall<Buffer, Buffer> = (_call, done) => done(null, response);
  server.register(`/lockmgr.v1.LockService/${method}`, respond, unchanged, unchanged, "unary");
}
server.bindAsync(`127.0.0.1:${process.argv[2]}`, ServerCredentials.createInsecure(), (error) => {
  if (error) throw error;
});
