// `lockmgr member` and `lockmgr leader`: list and change the members of the cluster, and which of them leads.

import type { Command } from "commander";
import { formatDuration } from "../../client/durations.ts";
import { ClusterServiceService, type Member, MemberRole } from "../../transport/generated/lockmgr/v1/cluster.ts";
import { argument, type Call, optionalArgument, setAction, textOf } from "../command.ts";
import { CommandError, exitCodes } from "../exit.ts";
import { ask } from "../node-client.ts";
import { escaped } from "../output.ts";
import { writeTable } from "../tables.ts";

const pollMs = 500;
/** A member that has responded within this time is running. */
const contactMs = 2000;

const { listMembers, addMember, removeMember, transferLeader } = ClusterServiceService;

const listHelp = `
The leader and the followers are voters. A learner is still receiving the log, and becomes a follower by itself. ADDRESS
is where other nodes reach the member, and LAG is the number of log entries that it lacks. RISKS appears only if the
loss of a member would stop the cluster, or if a member could create a second cluster.`;

const removeHelp = `
The remaining nodes that can be reached must form a quorum. Send the command to a node that stays, because the removed
one cannot report the result. In a cluster with several regions, write the member as REGION/NAME.`;

const transferHelp = `
The command fails if the named node is not a voter, does not respond, or is far behind. It also fails if that node is
nearly full or has a slow disk, and the leader has neither problem. If the new leader is outside LEADER_REGIONS, the
leadership later returns to one of those regions.`;

export function addMemberCommands(program: Command): void {
  const member = program.command("member").description("list and change cluster members");
  const list = member
    .command("list")
    .description("list the members, as reported by the leader")
    .addHelpText("after", listHelp);
  setAction(list, async (call) => write(call, await members(call)));
  const add = member
    .command("add <name> <address>")
    .description("add a member; a node started with --join adds itself")
    .option("--region <id>", "the node's REGION_ID (default: the endpoint's region)");
  setAction(add, async (call) => {
    const nodeId = argument(call, 0, "the node name");
    const address = argument(call, 1, "the address");
    const request = { nodeId, address, regionId: textOf(call, "region"), directoryId: "" };
    write(call, await changed(call, () => ask(call, addMember, request)));
  });
  const remove = member.command("remove <id>").description("remove a member").addHelpText("after", removeHelp);
  setAction(remove, async (call) => {
    const nodeId = argument(call, 0, "the member");
    await find(call, nodeId);
    write(call, await changed(call, () => ask(call, removeMember, { nodeId })));
  });
  setAction(
    member
      .command("replace <id> [new]")
      .description("replace a failed member with a node started with --join (default: one with the same name)"),
    replace,
  );
  const leader = program.command("leader").description("manage the cluster's leadership");
  setAction(
    leader
      .command("transfer [node]")
      .description("transfer leadership to a voter (default: any up-to-date voter)")
      .addHelpText("after", transferHelp),
    transfer,
  );
}

async function transfer(call: Call): Promise<undefined> {
  // An empty argument, as from a variable that is not set, must not mean any node.
  const nodeId = call.args[0] === undefined ? "" : (await find(call, argument(call, 0, "the member"))).nodeId;
  const after = (await ask(call, transferLeader, { nodeId })).members;
  const leader = after.find(({ role }) => role === MemberRole.MEMBER_ROLE_LEADER)?.nodeId ?? "";
  call.output.either({ leader }, () => call.output.line(`${escaped(leader)} is the leader`));
}

const members = async (call: Call): Promise<readonly Member[]> => (await ask(call, listMembers, {})).members;

/** The response to a change has only the addresses in the log, and a removed node lists nothing afterwards. */
async function changed(call: Call, change: () => Promise<{ readonly members: readonly Member[] }>): Promise<Member[]> {
  const before = new Map((await members(call)).map(({ nodeId, address }) => [nodeId, address]));
  return (await change()).members.map((each) => ({
    ...each,
    address: each.address || (before.get(each.nodeId) ?? ""),
  }));
}

async function find(call: Call, nodeId: string): Promise<Member> {
  const known = await members(call);
  const found = known.find((member) => member.nodeId === nodeId);
  if (found !== undefined) return found;
  const ids = known.map((member) => escaped(member.nodeId)).join(", ");
  throw new CommandError("NOT_FOUND", exitCodes.notAcquired, `${escaped(nodeId)} is not a member; members: ${ids}`);
}

/**
 * A new name is added before the old member is removed, so that the cluster never has fewer voters than before. With
 * the same name, the old member is removed first, unless the leader has already replaced it.
 */
async function replace(call: Call): Promise<undefined> {
  const old = argument(call, 0, "the member");
  const replacement = optionalArgument(call, 1, "the new member") ?? old;
  const known = await find(call, old);
  const isReplaced = known.replaced === true && responds(known);
  if (replacement === old && !isReplaced) {
    if (responds(known)) {
      const remedy = "stop it first, or name the node that takes its place";
      throw new CommandError("USAGE", exitCodes.usage, `${escaped(old)} is running: ${remedy}`);
    }
    await ask(call, removeMember, { nodeId: old });
  }
  await untilVoter(call, replacement);
  write(
    call,
    replacement === old ? await members(call) : await changed(call, () => ask(call, removeMember, { nodeId: old })),
  );
}

/** A member without data is rejected by the others, so it does not count as running. */
const responds = ({ role, lastContactMs }: Member): boolean =>
  role === MemberRole.MEMBER_ROLE_LEADER || (lastContactMs !== undefined && Number(lastContactMs) < contactMs);

const roles: Readonly<Record<number, string>> = {
  [MemberRole.MEMBER_ROLE_LEADER]: "leader",
  [MemberRole.MEMBER_ROLE_FOLLOWER]: "follower",
  [MemberRole.MEMBER_ROLE_LEARNER]: "learner",
};

const risks = [
  {
    name: "critical",
    applies: ({ critical }: Member) => critical === true,
    note: (ids: string) =>
      `the loss of one of these nodes would stop the cluster: ${ids}; start the members that are missing, or add nodes or regions`,
  },
  {
    name: "may create a cluster",
    // A single node leaves no cluster behind when it loses its data.
    applies: ({ mayCreateCluster }: Member, all: readonly Member[]) => mayCreateCluster === true && all.length > 1,
    note: (ids: string) => `set CREATE_CLUSTER=false on ${ids}, so that a lost disk cannot lead to a second cluster`,
  },
];

function write({ output }: Call, all: readonly Member[]): undefined {
  const roleOf = ({ role }: Member): string => roles[role] ?? "unknown";
  const rows = all.map((member) => ({ ...member, role: roleOf(member) }));
  output.either(rows, () => {
    const found = risks
      .map((risk) => ({ ...risk, members: all.filter((member) => risk.applies(member, all)) }))
      .filter(({ members }) => members.length > 0);
    const head = ["MEMBER", "REGION", "ROLE", "ADDRESS", "LAST ENTRY", "LAG", "LAST CONTACT", "VERSION"];
    writeTable(
      output,
      found.length === 0 ? head : [...head, "RISKS"],
      all.map((member) => [
        escaped(member.nodeId),
        escaped(member.regionId),
        roleOf(member),
        escaped(member.address) || "unknown",
        String(member.matchIndex),
        String(member.lag),
        member.lastContactMs === undefined ? "" : `${formatDuration(Number(member.lastContactMs))} ago`,
        escaped(member.version) || "unknown",
        found.flatMap(({ name, members }) => (members.includes(member) ? name : [])).join(", "),
      ]),
    );
    for (const { note, members } of found) output.note(note(members.map(({ nodeId }) => escaped(nodeId)).join(", ")));
  });
}

async function untilVoter(call: Call, nodeId: string): Promise<void> {
  let reported = "";
  for (;;) {
    const known = (await members(call)).find((member) => member.nodeId === nodeId);
    if (known !== undefined && known.role !== MemberRole.MEMBER_ROLE_LEARNER) return;
    const next = known === undefined ? "to be started with --join" : "to receive the log";
    if (next !== reported) call.output.note(`waiting for ${escaped(nodeId)} ${next}`);
    reported = next;
    await new Promise((resolve) => setTimeout(resolve, pollMs));
  }
}
