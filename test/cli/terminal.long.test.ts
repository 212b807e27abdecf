// `lockmgr run` is as transparent as flock(1): each scenario of the table runs under both, in an interactive shell on a
// pseudo-terminal, and must give the same result. The other tests show that the terminal cannot disable the guardian.

import { cpSync, mkdirSync, readdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { allProcesses, argumentsOf, readProcess, readText } from "../../src/cli/run/process-table.ts";
import { type Client, connect } from "../../src/client/index.ts";
import { type Cluster, startCluster } from "../support/nodes/cluster.ts";
import { removeDirectory, temporaryDirectory } from "../support/nodes/node-process.ts";
import { until } from "../support/patience.ts";
import { suite } from "../support/suite.ts";
import { parentOf, runs } from "./command-log.ts";
import { lockmgr } from "./commands.ts";
import { kill, openTerminal, type Terminal } from "./terminal.ts";

const directory = realpathSync(temporaryDirectory());
let cluster: Cluster;
let client: Client;
const terminals: Terminal[] = [];
let folders = 0;

interface Scene extends Terminal {
  readonly name: string;
  /** Resolves with the pid of a job that has reached `waits`. */
  readonly jobPid: () => Promise<number>;
  /** Ends `waits`. */
  readonly letGo: () => void;
}

interface Scenario {
  /** The script `job`. */
  readonly job?: string;
  /** What the user types. `$LOCKED` is the wrapper, and `$INNER` the same for another lock. */
  readonly line: string;
  readonly act?: (scene: Scene) => Promise<void>;
  /** The file `out`, without its last line `end`. */
  readonly out: string | RegExp;
}

const wrappers = {
  flock: (name: string) => `flock ${name}`,
  run: (name: string) => `lockmgr run ${name} --ttl 10m --`,
};

async function begin(
  wrapper: keyof typeof wrappers,
  { job = "", line }: Pick<Scenario, "job" | "line">,
): Promise<Scene> {
  const name = `terminal-${++folders}`;
  const folder = join(directory, name);
  mkdirSync(folder);
  writeFileSync(join(folder, "job"), job, { mode: 0o755 });
  const terminal = await openTerminal(folder, {
    PATH: `${directory}:${process.env.PATH}`,
    LOCKMGR_ENDPOINTS: cluster.sites[0]?.grpc ?? "",
    NAME: name,
    LOCKED: wrappers[wrapper](name),
    INNER: wrappers[wrapper](`${name}-inner`),
  });
  terminals.push(terminal);
  terminal.type(`${line}\n`);
  return {
    ...terminal,
    name,
    jobPid: async () => Number(await terminal.untilIn("pid", "\n")),
    letGo: () => writeFileSync(join(folder, "go"), ""),
  };
}

const [controlC, controlZ] = ["\x03", "\x1a"];
const end = "echo end >> out";
/** Starts no process: a shell that waits for vfork(2) does not stop with its child. */
const waits = "mkfifo idle; echo $$ > pid; until [ -e go ]; do read -t 0.05 <> idle; done";
const isSuspended = (pid: number): boolean => /^State:\s*T/m.test(readText(`/proc/${pid}/status`));
const leaderOf = (pid: number): number => readProcess(pid)?.group ?? Number.NaN;

/** The job notes a signal, confirms SIGUSR1, and ends at SIGUSR2. */
const counting = (signal: string) =>
  `trap 'echo ${signal} >> out' ${signal}; trap 'echo >> confirmed' USR1; trap '${end}; exit' USR2; ${waits}`;

/**
 * A job can run before `run` knows it. Until then, `run` forwards even a signal that the whole group has had, so that
 * none is lost. A guardian reports the start before it forwards anything.
 */
async function untilStartIsKnown(scene: Scene): Promise<void> {
  const job = await scene.jobPid();
  const run = leaderOf(job);
  for (let pid = job; pid !== run; pid = parentOf(pid)) {
    if (!argumentsOf(pid)[1]?.endsWith("guardian.js")) continue;
    await until("the guardian has left the session", () => readProcess(pid)?.session === pid);
  }
  process.kill(run, "SIGUSR1");
  await scene.untilIn("confirmed", "\n");
}

/** Sends SIGUSR2 through `run`, so that it arrives after a copy of the first signal. flock has died of that signal. */
const signalsOnce = (send: (scene: Scene, group: number) => void) => async (scene: Scene) => {
  const pid = await scene.jobPid();
  const leader = leaderOf(pid);
  const isFlock = readProcess(leader)?.name === "flock";
  if (!isFlock) await untilStartIsKnown(scene);
  send(scene, leader);
  await scene.untilIn("out", "\n");
  process.kill(isFlock ? pid : leader, "SIGUSR2");
};

const suspend = async (scene: Scene) => {
  const pid = await scene.jobPid();
  scene.type(controlZ);
  await scene.untilIn("out", "148\n");
  await until("the job is suspended", () => isSuspended(pid));
};

const survivesHangUp = (line: string): Scenario => ({
  job: `${waits}; ${end}`,
  line,
  act: async (scene) => {
    await scene.jobPid();
    scene.hangUp();
    await until("the shell has ended", () => !runs(scene.shellPid));
    scene.letGo();
  },
  out: "",
});

const scenarios: Readonly<Record<string, Scenario>> = {
  "a prompt reads from /dev/tty, and a resize arrives": {
    job: `trap 'echo resized > size' WINCH; read word < /dev/tty; echo $word >> out; ${waits}; stty size < /dev/tty >> out`,
    line: `echo | $LOCKED bash job; ${end}\nsecret`,
    act: async (scene) => {
      await scene.jobPid();
      scene.resize(40, 100);
      await scene.untilIn("size", "resized");
      scene.letGo();
    },
    out: "secret\n40 100\n",
  },
  "Ctrl-C arrives once": {
    job: counting("INT"),
    line: "$LOCKED bash job",
    act: signalsOnce((scene) => scene.type(controlC)),
    out: "INT\n",
  },
  "Ctrl-C arrives once through two locks": {
    job: counting("INT"),
    line: "$LOCKED $INNER bash job",
    act: signalsOnce((scene) => scene.type(controlC)),
    out: "INT\n",
  },
  "a signal to the job arrives once": {
    job: counting("TERM"),
    line: "$LOCKED bash job &",
    act: signalsOnce((_, group) => process.kill(-group, "SIGTERM")),
    out: "TERM\n",
  },
  "Ctrl-C ends the script around the command": {
    job: "$LOCKED sh -c 'echo $$ > pid; exec sleep 600'; echo continued >> out",
    line: `bash -c 'trap : INT; bash job; echo $? >> out; ${end}'`,
    act: async (scene) => {
      await scene.jobPid();
      scene.type(controlC);
    },
    out: "130\n",
  },
  "Ctrl-Z suspends the job, bg continues it, and fg gives it the terminal": {
    job: `${waits}; read word; echo $word >> out; exit 3`,
    line: "$LOCKED bash job; echo $? >> out",
    act: async (scene) => {
      await suspend(scene);
      const pid = await scene.jobPid();
      scene.type("bg\n");
      await until("the job continues", () => !isSuspended(pid));
      scene.letGo();
      scene.type("until jobs -s | grep -q .; do sleep 0.05; done; echo reads >> out\n");
      await scene.untilIn("out", "reads\n");
      scene.type(`fg; echo $? >> out; ${end}\ntyped\n`);
    },
    out: "148\nreads\ntyped\n3\n",
  },
  "an interactive shell has job control": {
    job: waits,
    line: "$LOCKED bash --norc --noediting -i\nbash job; echo $? >> out",
    act: async (scene) => {
      await suspend(scene);
      scene.letGo();
      scene.type(`fg; exit 4\necho $? >> out; ${end}\n`);
    },
    out: "148\n4\n",
  },
  "a pager in the pipeline keeps the terminal and its modes": {
    job: "read line; read word < /dev/tty; stty -echo < /dev/tty; echo $line $word >> out; touch go; cat",
    line:
      "$LOCKED sh -c 'echo page; until [ -e go ]; do sleep 0.05; done' | sh job; " +
      `stty -a | grep -ow -e -echo >> out; ${end}\nkey`,
    out: "page key\n-echo\n",
  },
  "closing the terminal sends SIGHUP": {
    // The shell sends one SIGHUP and the kernel another, so the trap may run twice.
    job: `trap '[ -s out ] || ${end}; exit' HUP; ${waits}`,
    line: "$LOCKED bash job",
    act: async (scene) => {
      await scene.jobPid();
      scene.hangUp();
    },
    out: "",
  },
  "a job under nohup survives the terminal": survivesHangUp("nohup $LOCKED bash job &"),
  "a job under nohup survives with all streams redirected": survivesHangUp("nohup $LOCKED bash job <job &>log &"),
  "a job survives if a script ignores SIGHUP": survivesHangUp(`sh -c 'trap "" HUP; $LOCKED bash job; true' &`),
  "SIGHUP is not ignored if a program after nohup has restored it": {
    job: "$LOCKED grep SigIgn /proc/self/status >> out; true",
    line: `nohup env --default-signal=HUP sh job; ${end}`,
    out: /^SigIgn:\s0+\n$/,
  },
  "the command has the descriptors of the caller and no others, and the same flags and signals": {
    job: "ls /proc/$$/fd; cat <&3; cat <&5; grep -h flags /proc/$$/fdinfo/[12]; grep -E 'Sig(Ign|Blk)' /proc/self/status",
    // With -o, flock does not pass on its lock file.
    line: `\${LOCKED/flock/flock -o} sh -c "$(< job)" 3<<< three 5< <(echo five) 12> log 200< job 2>&1 | cat >> out; ${end}`,
    out: /^0\n1\n12\n(\d+\n)+three\nfive\n(flags:\s0+1\n){2}SigBlk:\s0+\nSigIgn:\s0+\n$/,
  },
  "the jobserver of make lets two targets run at once": {
    job: [
      "all: ; +@$(LOCKED) $(MAKE) -f job a b",
      "a b: ; @touch $@.on; until [ -e a.on -a -e b.on -o -s out ]; do sleep 0.05; done",
    ].join("\n"),
    line: `make -s -j2 -f job >> out 2>&1; ${end}`,
    out: "",
  },
  "a jobserver in a named pipe, as make 4.4 has it, hands out its token": {
    job: 'head -c 1 "$(echo $MAKEFLAGS | cut -d: -f2)" >> out',
    line: `mkfifo slots; exec 7<> slots; printf + >&7; MAKEFLAGS=--jobserver-auth=fifo:slots $LOCKED sh job; ${end}`,
    out: "+",
  },
  "arguments and variables arrive byte for byte": {
    job: `printf '%s|' "$@"; tr '\\0' '\\n' < /proc/$$/environ | grep -a ^x- | sort`,
    line:
      "env $'x-a=\\xe9' x-c= x-d=a=b $LOCKED sh job $'\\xe9' $'\\xe8' '' $'\\xef\\xbf\\xbd' " +
      `$'\\xed\\xb2\\x80' $'\\xf0\\x9f\\x92\\x80' >> out; ${end}`,
    out: "\xe9|\xe8||\xef\xbf\xbd|\xed\xb2\x80|\xf0\x9f\x92\x80|x-a=\xe9\nx-c=\nx-d=a=b\n",
  },
  "a script without #! is found in PATH and runs in the shell": {
    job: 'echo "$1" >> out; kill -40 $$',
    line: `PATH=$PATH: $LOCKED job word; echo $? >> out; ${end}`,
    out: "word\n168\n",
  },
};

const test = suite("cli/run, terminal");

test.before(async () => {
  symlinkSync(lockmgr[1] ?? "", join(directory, "lockmgr"));
  symlinkSync(process.execPath, join(directory, "node"));
  cluster = await startCluster({ size: 1 });
  client = await connect(cluster.sites[0]?.grpc ?? "", { owner: "test", ttlMs: 300_000 });
});
test.after.each(() => {
  for (const terminal of terminals.splice(0)) terminal.close();
});
test.after(async () => {
  await client.close();
  await cluster.stop();
  removeDirectory(directory);
});

async function outputOf(wrapper: keyof typeof wrappers, scenario: Scenario): Promise<string> {
  const scene = await begin(wrapper, scenario);
  await scenario.act?.(scene);
  return (await scene.untilIn("out", "end\n")).slice(0, -"end\n".length);
}

for (const [title, scenario] of Object.entries(scenarios)) {
  test(`as under flock, ${title}`, async () => {
    const [underFlock, underRun] = await Promise.all([outputOf("flock", scenario), outputOf("run", scenario)]);
    if (typeof scenario.out === "string") assert.is(underFlock, scenario.out);
    else assert.match(underFlock, scenario.out);
    assert.is(underRun, underFlock);
  });
}

test("a signal to run alone is forwarded, and not to the rest of the pipeline", async () => {
  const scene = await begin("run", {
    job: counting("INT"),
    line: "$LOCKED $INNER bash job | (cat; echo piped >> out)",
  });
  const run = leaderOf(await scene.jobPid());
  await untilStartIsKnown(scene);
  process.kill(run, "SIGINT");
  await scene.untilIn("out", "INT\n");
  process.kill(run, "SIGUSR2");
  assert.is(await scene.untilIn("out", "piped\n"), "INT\nend\npiped\n");
});

test("under nohup, SIGHUP does not end the wait for the lock", async () => {
  const scene = await begin("run", { line: `read; nohup $LOCKED true & echo $! > pid; wait $!; echo $? > out` });
  const lock = await client.acquire(scene.name);
  scene.type("\n");
  await until("run waits", async () => (await client.waiters(scene.name)).length === 1);
  process.kill(await scene.jobPid(), "SIGHUP");
  await lock.release();
  assert.is(await scene.untilIn("out", "\n"), "0\n");
});

test("a lock name that is not UTF-8 is refused", async () => {
  const scene = await begin("run", { line: "lockmgr run $'\\xe9' -- true 2> out; echo $? >> out" });
  assert.match(await scene.untilIn("out", "\n64\n"), "argument 2 is not UTF-8");
});

test("a variable whose name is not UTF-8 is refused", async () => {
  const scene = await begin("run", { line: "env $'x\\xff=1' $LOCKED true 2> out; echo $? >> out" });
  assert.match(await scene.untilIn("out", "\n64\n"), /the name of the variable x.+ is not UTF-8/);
});

test("without koffi, descriptors and nohup work, and bytes that are not UTF-8 are refused", async () => {
  // A copy of the build, beside all packages but one.
  const [root, copy] = [fileURLToPath(new URL("../../../", import.meta.url)), join(directory, "copy")];
  for (const part of ["package.json", "dist/src"]) cpSync(join(root, part), join(copy, part), { recursive: true });
  mkdirSync(join(copy, "node_modules"));
  for (const name of readdirSync(join(root, "node_modules")).filter((each) => each !== "koffi")) {
    symlinkSync(join(root, "node_modules", name), join(copy, "node_modules", name));
  }
  const run = `'${process.execPath}' ../copy/dist/src/cli/main.js run $NAME --ttl 10m --`;
  const scene = await begin("run", {
    job: `cat <&3 >> out; trap '${end}; exit' USR2; ${waits}`,
    line: `${run} ls $'\\xe9' 2> log; echo $? >> log; X=$'\\xe9' ${run} ls 2>> log; nohup ${run} bash job 3<<< three`,
  });
  const runPid = parentOf(parentOf(await scene.jobPid()));
  assert.match(scene.read("log"), /argument 1 is not UTF-8.*koffi.*\n126\n.*the variable X is not UTF-8/);
  for (const signal of ["SIGHUP", "SIGUSR2"]) process.kill(runPid, signal);
  assert.is(await scene.untilIn("out", "end\n"), "three\nend\n");
});

const withDaemon = `setsid -f sh -c 'echo $$ > daemon; exec sleep 600'; ${waits}`;

test("if the whole session is killed, the guardian ends the processes outside it", async () => {
  const scene = await begin("run", { job: withDaemon, line: "$LOCKED bash job" });
  await scene.jobPid();
  const daemon = Number(await scene.untilIn("daemon", "\n"));
  await until("the guardian has left the session", () => readProcess(parentOf(daemon))?.session === parentOf(daemon));
  kill(allProcesses().filter(({ session }) => session === scene.shellPid));
  await until("the daemon has ended", () => !runs(daemon));
});

test("if the guardian is killed, run ends the command but not the rest of the pipeline", async () => {
  const line = `$LOCKED bash job 2>&1 | (cat; ${end}) >> out`;
  const scene = await begin("run", { job: withDaemon, line });
  const pids = [await scene.jobPid(), Number(await scene.untilIn("daemon", "\n"))];
  process.kill(parentOf(await scene.jobPid()), "SIGKILL");
  assert.match(await scene.untilIn("out", "end\n"), "the guardian process was killed, so the command was stopped");
  assert.equal(pids.map(runs), [false, false]);
});

test("the guardian ends a suspended job at its deadline, so that fg cannot continue it", async () => {
  // The command suspends the job at once. Only a very slow start can use up the ttl before that.
  const job = "trap '' TERM; echo $$ > pid; while :; do kill -STOP 0; done";
  for (let seconds = 3; ; seconds *= 2) {
    const line = `lockmgr run $NAME --ttl ${seconds}s --grace 100ms -- sh job; echo $? >> out`;
    const scene = await begin("run", { job, line });
    if ((await scene.untilIn("out", "\n")) !== "147\n") {
      assert.match(scene.read("out"), /^(20|70)\n$/);
      assert.ok(seconds < 48, scene.screen());
      continue;
    }
    const pid = await scene.jobPid();
    await until("the command has ended", () => !runs(pid));
    scene.type(`until fg; code=$?; [ $code != 147 ]; do :; done; echo $code >> out; ${end}\n`);
    return assert.is(await scene.untilIn("out", "end\n"), "147\n20\nend\n");
  }
});

test.run();
