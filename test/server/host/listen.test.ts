// Listening on a machine whose sockets for IPv6 fail.

import { type AddressInfo, createServer, type ListenOptions } from "node:net";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { listen } from "../../../src/host/listen.ts";

const test = suite("host/listen");

for (const [rule, host, code, expected] of [
  ["without IPv6, all interfaces are those of IPv4", "::", "EAFNOSUPPORT", /^0\.0\.0\.0$/],
  ["a port that is in use for IPv6 is not opened for IPv4 alone", "::", "EADDRINUSE", /already in use/],
  ["a single address is never replaced by all interfaces", "::1", "EADDRNOTAVAIL", /has no address ::1/],
] as const) {
  test(rule, async () => {
    const server = createServer();
    const real = server.listen.bind(server);
    const failing = (options: ListenOptions) => {
      if (options.host !== host) return real(options);
      process.nextTick(() => server.emit("error", Object.assign(new Error(code), { code })));
      return server;
    };
    const result = await listen(Object.assign(server, { listen: failing }), { host, port: 0 }, "PORT").then(
      () => (server.address() as AddressInfo).address,
      String,
    );
    server.close();
    assert.match(result, expected);
  });
}

test.run();
