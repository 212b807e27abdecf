// Which words of a Redis command are keys. A script must get all of them as keys: drivers add their key prefix only to
// those, and a cluster routes by them.

/** Returns the indexes of the keys among the words of a command. The name of the command has the index 0. */
type KeyRule = (words: readonly string[]) => number[];

/** The indexes from `first` on that are below `end`. */
const range = (words: readonly string[], first: number, end = words.length, step = 1): number[] =>
  [...words.keys()].filter((index) => index >= first && index < end && (index - first) % step === 0);

/** The keys that follow their number. */
const counted = (words: readonly string[], countIndex: number, step = 1): number[] =>
  range(words, countIndex + 1, countIndex + 1 + Number(words[countIndex]) * step, step);

/** The values of the options with these names, from the index `first` on. */
function valuesOf(words: readonly string[], first: number, names: readonly string[]): number[] {
  const indexes: number[] = [];
  for (let index = first; index < words.length - 1; index += 1) {
    if (!names.includes(String(words[index]).toUpperCase())) continue;
    index += 1;
    indexes.push(index);
  }
  return indexes;
}

/** STREAMS is followed by the keys, and then by one id for each. */
function streams(words: readonly string[], first: number): number[] {
  const [start = words.length] = valuesOf(words, first, ["STREAMS"]);
  return range(words, start, (start + words.length) / 2);
}

/** The commands whose keys are not just their first argument. */
const rules: readonly (readonly [names: string, rule: KeyRule])[] = [
  ["PUBLISH PUBSUB PING ECHO SELECT SWAPDB KEYS SCAN FLUSHDB FLUSHALL INFO WAIT", () => []],
  ["DEL UNLINK EXISTS TOUCH MGET PFCOUNT PFMERGE", (words) => range(words, 1)],
  ["SDIFF SINTER SUNION SDIFFSTORE SINTERSTORE SUNIONSTORE", (words) => range(words, 1)],
  ["RENAME RENAMENX COPY LCS SMOVE LMOVE BLMOVE RPOPLPUSH BRPOPLPUSH ZRANGESTORE GEOSEARCHSTORE", () => [1, 2]],
  ["XGROUP XINFO OBJECT MEMORY", () => [2]],
  ["BITOP", (words) => range(words, 2)],
  ["MSET MSETNX", (words) => range(words, 1, words.length, 2)],
  ["MSETEX", (words) => counted(words, 1, 2)],
  ["JSON.MSET", (words) => range(words, 1, words.length, 3)],
  ["BLPOP BRPOP BZPOPMIN BZPOPMAX JSON.MGET", (words) => range(words, 1, words.length - 1)],
  ["ZDIFF ZINTER ZUNION ZINTERCARD SINTERCARD LMPOP ZMPOP", (words) => counted(words, 1)],
  ["BLMPOP BZMPOP", (words) => counted(words, 2)],
  ["ZDIFFSTORE ZINTERSTORE ZUNIONSTORE", (words) => [1, ...counted(words, 2)]],
  ["XREAD", (words) => streams(words, 1)],
  ["XREADGROUP", (words) => streams(words, 4)],
  ["GEORADIUS", (words) => [1, ...valuesOf(words, 6, ["STORE", "STOREDIST"])]],
  ["GEORADIUSBYMEMBER", (words) => [1, ...valuesOf(words, 5, ["STORE", "STOREDIST"])]],
  // The patterns of BY and GET name keys too. "#" is the element itself.
  ["SORT SORT_RO", (words) => [1, ...valuesOf(words, 2, ["BY", "GET", "STORE"]).filter((at) => words[at] !== "#")]],
];

const ruleOf = new Map(rules.flatMap(([names, rule]) => names.split(" ").map((name) => [name, rule] as const)));

export const keyIndexesOf: KeyRule = (words) => ruleOf.get(String(words[0]).toUpperCase())?.(words) ?? [1];
