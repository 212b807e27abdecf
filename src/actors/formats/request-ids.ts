// The id under which the request of a principal is stored. Two principals may choose the same request id, so it is a
// hash of the principal and of the plain id, which a node without an access file uses. Releases have stored such ids,
// so the function never changes. The lock table needs it too, and actors have no `node:crypto`: hence SHA-256 is here.

import { type RequestId, requestId } from "../core/scalars.ts";

const base64url = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/** Both arguments are ASCII. The id does not begin with "-", because `lockmgr cancel` would take it for an option. */
export function principalRequestId(principal: string, plainId: RequestId): RequestId {
  const words = sha256(`${principal} ${plainId}`);
  const byte = (at: number): number => ((words[at >> 2] as number) >>> (24 - 8 * (at & 3))) & 0xff;
  const codes: number[] = [];
  for (let at = 0; at < 18; at += 3) {
    const group = (byte(at) << 16) | (byte(at + 1) << 8) | byte(at + 2);
    for (let shift = 18; shift >= 0; shift -= 6) codes.push(base64url.charCodeAt((group >> shift) & 63));
  }
  return requestId(String.fromCharCode(...codes).replace(/^-/, "_"));
}

/** The first 32 bits of the fractions of the square roots of the first 8 primes (FIPS 180-4 §5.3.3). */
const initialWords = [0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19];

/** The same of the cube roots of the first 64 primes (§4.2.2). `Math.cbrt` is not exact enough for them. */
const roundWords = Int32Array.from([
  0x428a2f98, 0x71374491, 0xb5c0fbcf, 0xe9b5dba5, 0x3956c25b, 0x59f111f1, 0x923f82a4, 0xab1c5ed5, 0xd807aa98,
  0x12835b01, 0x243185be, 0x550c7dc3, 0x72be5d74, 0x80deb1fe, 0x9bdc06a7, 0xc19bf174, 0xe49b69c1, 0xefbe4786,
  0x0fc19dc6, 0x240ca1cc, 0x2de92c6f, 0x4a7484aa, 0x5cb0a9dc, 0x76f988da, 0x983e5152, 0xa831c66d, 0xb00327c8,
  0xbf597fc7, 0xc6e00bf3, 0xd5a79147, 0x06ca6351, 0x14292967, 0x27b70a85, 0x2e1b2138, 0x4d2c6dfc, 0x53380d13,
  0x650a7354, 0x766a0abb, 0x81c2c92e, 0x92722c85, 0xa2bfe8a1, 0xa81a664b, 0xc24b8b70, 0xc76c51a3, 0xd192e819,
  0xd6990624, 0xf40e3585, 0x106aa070, 0x19a4c116, 0x1e376c08, 0x2748774c, 0x34b0bcb5, 0x391c0cb3, 0x4ed8aa4a,
  0x5b9cca4f, 0x682e6ff3, 0x748f82ee, 0x78a5636f, 0x84c87814, 0x8cc70208, 0x90befffa, 0xa4506ceb, 0xbef9a3f7,
  0xc67178f2,
]);

const rotate = (word: number, bits: number): number => (word >>> bits) | (word << (32 - bits));

type Words = [number, number, number, number, number, number, number, number];

/** FIPS 180-4 §6.2. */
function sha256(text: string): Words {
  const padded: number[] = new Array(16 * (((text.length + 8) >> 6) + 1)).fill(0);
  for (let at = 0; at <= text.length; at += 1) {
    const byte = at < text.length ? text.charCodeAt(at) : 0x80;
    padded[at >> 2] = (padded[at >> 2] as number) | (byte << (24 - 8 * (at & 3)));
  }
  padded[padded.length - 1] = 8 * text.length;
  let words = initialWords as Words;
  for (let from = 0; from < padded.length; from += 16) words = compress(words, padded.slice(from, from + 16));
  return words;
}

/** `block` serves as the last 16 words of the message schedule. */
function compress(words: Words, block: number[]): Words {
  const scheduled = (round: number): number => block[round & 15] as number;
  let [a, b, c, d, e, f, g, h] = words;
  for (let round = 0; round < 64; round += 1) {
    if (round >= 16) {
      const early = scheduled(round - 15);
      const late = scheduled(round - 2);
      const mixed =
        (rotate(early, 7) ^ rotate(early, 18) ^ (early >>> 3)) + (rotate(late, 17) ^ rotate(late, 19) ^ (late >>> 10));
      block[round & 15] = (scheduled(round) + scheduled(round - 7) + mixed) | 0;
    }
    const choice = (rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25)) + ((e & f) ^ (~e & g));
    const first = (h + choice + (roundWords[round] as number) + scheduled(round)) | 0;
    const second = (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));
    h = g;
    g = f;
    f = e;
    e = (d + first) | 0;
    d = c;
    c = b;
    b = a;
    a = (first + second) | 0;
  }
  return [a, b, c, d, e, f, g, h].map((word, at) => (word + (words[at] as number)) | 0) as Words;
}
