// The program that delays packets. It reads each IP packet from the TUN device that its argument names, and writes it
// back after half a round trip, with source and destination swapped, which keeps all checksums valid. The last two bytes
// of the destination are the round trip in milliseconds. Timers of Node.js are too coarse, so it waits in ppoll.
// It also drops packets, by the rules of `drops.ts`.

import { constants, openSync, readSync, writeSync } from "node:fs";
import koffi from "koffi";
import { lossUnder, noDrops, rulesPort } from "./drops.ts";

const libc = koffi.load(null);
const ioctl = libc.func("int ioctl(int fd, unsigned long request, void *argument)");
const ppoll = libc.func("int ppoll(void *fds, unsigned long count, void *timeout, void *signals)");
const prctl = libc.func("int prctl(int option, unsigned long value)");
const setScheduler = libc.func("int sched_setscheduler(int pid, int policy, void *priority)");
const linux = { TUNSETIFF: 0x400454ca, IFF_TUN: 1, IFF_NO_PI: 0x1000, POLLIN: 1, PR_SET_TIMERSLACK: 29, SCHED_FIFO: 1 };
const [protocolAt, sourceAt, destinationAt] = [9, 12, 16];
const [tcp, udp, udpHeaderBytes] = [6, 17, 8];

const device = openSync("/dev/net/tun", constants.O_RDWR);
const request = Buffer.alloc(40);
request.write(process.argv[2] ?? "");
request.writeUInt16LE(linux.IFF_TUN | linux.IFF_NO_PI, 16);
if (ioctl(device, linux.TUNSETIFF, request) !== 0) throw new Error(`cannot use the TUN device: errno ${koffi.errno()}`);
prctl(linux.PR_SET_TIMERSLACK, 1);
const isRealTime = setScheduler(0, linux.SCHED_FIFO, Int32Array.of(1)) === 0;
writeSync(1, isRealTime ? "\n" : "Without real-time priority, packets are late while all cores are busy.\n");

/** In the order in which they are due. */
const packets: { readonly dueAt: number; readonly bytes: Buffer }[] = [];
const received = Buffer.alloc(65_535);
const readable = Int32Array.of(device, linux.POLLIN);
const timeout = new BigInt64Array(2);
let lossOf = lossUnder(noDrops);

for (;;) {
  const next = packets[0];
  const waitMs = next === undefined ? 1_000 : next.dueAt - performance.now();
  if (next !== undefined && waitMs <= 0) {
    writeSync(device, next.bytes);
    packets.shift();
  } else {
    timeout[1] = BigInt(Math.ceil(Math.min(waitMs, 999) * 1e6));
    if (ppoll(readable, 1, timeout, null) > 0) receive();
  }
}

function receive(): void {
  const arrivedAt = performance.now();
  const bytes = Buffer.from(received.subarray(0, readSync(device, received)));
  // The kernel also looks for IPv6 routers.
  if (bytes.readUInt8(0) >> 4 !== 4) return;
  const [protocol, payload] = [bytes.readUInt8(protocolAt), bytes.subarray(4 * (bytes.readUInt8(0) & 15))];
  if (protocol === tcp && Math.random() < lossOf(payload.readUInt16BE(0), payload.readUInt16BE(2))) return;
  if (protocol === udp && payload.readUInt16BE(2) === rulesPort)
    lossOf = lossUnder(JSON.parse(payload.toString("utf8", udpHeaderBytes)));
  received.copy(bytes, sourceAt, destinationAt, destinationAt + 4);
  received.copy(bytes, destinationAt, sourceAt, sourceAt + 4);
  const dueAt = arrivedAt + received.readUInt16BE(destinationAt + 2) / 2;
  packets.splice(packets.findLastIndex((other) => other.dueAt <= dueAt) + 1, 0, { dueAt, bytes });
}
