// Redis: a lock is a key with a time to live. It is released by a script that deletes the key only if it contains the
// token of the client. Every write is flushed to disk before the response.

import { createHash } from "node:crypto";
import { freePort } from "../../test/support/nodes/ports.ts";
import { lockOf, type System } from "../system.ts";
import { startProgram } from "./programs.ts";
import { openSocket, shareConnections } from "./socket.ts";

const release = 'if redis.call("get",KEYS[1])==ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';
const releaseHash = createHash("sha1").update(release).digest("hex");
const ttlMs = 3_600_000;

/** A command in the protocol of Redis. */
const commandOf = (...words: readonly string[]): Buffer =>
  Buffer.from(`*${words.length}\r\n${words.map((word) => `$${word.length}\r\n${word}\r\n`).join("")}`);

/** Responses arrive in the order of the commands. All of them consist of one line. */
function connectRedis(address: string): (command: Buffer) => Promise<string> {
  const waiting: ((line: string) => void)[] = [];
  let rest = "";
  const write = openSocket(address, {
    receive: (chunk) => {
      const lines = (rest + chunk.toString("latin1")).split("\r\n");
      rest = lines.pop() ?? "";
      for (const [place, resolve] of waiting.splice(0, lines.length).entries()) resolve(lines[place] ?? "");
    },
    end: () => {
      for (const resolve of waiting.splice(0)) resolve("the connection has ended");
    },
  });
  return (command) =>
    new Promise((resolve) => {
      waiting.push(resolve);
      write(command);
    });
}

export const redis = (program: string): System => {
  const connection = shareConnections(connectRedis);
  return {
    name: "Redis",
    nodesMax: 1,
    start: async () => {
      const port = await freePort();
      return startProgram(program, {
        port,
        prepare: (directory) => [
          ...["--port", `${port}`, "--bind", "127.0.0.1", "--dir", directory],
          ...["--appendonly", "yes", "--appendfsync", "always", "--save", ""],
        ],
        request: "PING\r\nQUIT\r\n",
        expected: "+PONG",
      });
    },
    connect: async (address, number) => {
      const run = connection(address, number);
      const expect = async (command: Buffer, expected: string): Promise<void> => {
        const line = await run(command);
        if (line !== expected) throw new Error(`Redis: ${line}`);
      };
      const [key, token] = [lockOf(number), `client-${number}`];
      const acquiring = commandOf("SET", key, token, "NX", "PX", `${ttlMs}`);
      const releasing = commandOf("EVALSHA", releaseHash, "1", key, token);
      // Loads the script.
      await expect(commandOf("EVAL", release, "1", key, token), ":0");
      return { acquire: () => expect(acquiring, "+OK"), release: () => expect(releasing, ":1") };
    },
  };
};
