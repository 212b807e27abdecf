// Asks the members of an existing cluster to add this node, until it has received the log. A node without REGION_ID
// first asks for the regions, so that it never adds one.

import { createSecureContext, type SecureContext } from "node:tls";
import { Metadata, type MethodDefinition } from "@grpc/grpc-js";
import { nodeId, regionId } from "../../actors/core/scalars.ts";
import { addressText } from "../../config/kinds.ts";
import type { Address, Settings, TlsFiles } from "../../config/settings.ts";
import type { ActorContext } from "../../host/io-actor.ts";
import { openChannel } from "../../system/channel.ts";
import { addressesInTurn } from "../../system/names.ts";
import { readToken } from "../../system/text-files.ts";
import { ClusterServiceService } from "../generated/lockmgr/v1/cluster.ts";
import { isClearText, readTlsFiles } from "../security/certificates.ts";
import type { Questions } from "./questions.ts";

const timeoutMs = 10_000;
const retryMs = 1_000;

/** One address of a host in JOIN. */
interface Target {
  readonly server: Address;
  readonly address: string;
}

/** Returns a function that stops it. */
export function joinCluster(
  { settings, log }: Pick<ActorContext<"peers">, "settings" | "log">,
  { ask }: Questions,
  directoryId: string,
  ownAddress = settings.config.node.address,
): () => void {
  const { config, join, nodeName } = settings;
  const request = {
    nodeId: nodeName,
    regionId: config.cluster.regionId,
    address: ownAddress ?? "",
    directoryId,
  };
  const members = join.map((server) => ({ server, addresses: addressesInTurn(server.host) }));
  let isStopped = false;
  let timer: NodeJS.Timeout | undefined;
  let lastProblem = "";

  async function askToJoin(target: Target, proof: Proof): Promise<void> {
    if (config.node.founding === "joinInAnyRegion") {
      const { members: listed } = await call(target, listMembers, {}, proof);
      if (isStopped) return;
      const members = listed.map((member) => ({ node: nodeId(member.nodeId), region: regionId(member.regionId) }));
      // If the region is wrong, the node starts again, and no answer comes.
      await ask((ticket) => ({ type: "listed", ticket, members }));
    }
    await call(target, addMember, request, proof);
  }

  /** While a cluster turns TLS on, a member may not have it yet. */
  const askWithTlsIfPossible = (target: Target): Promise<void> =>
    askToJoin(target, settings).catch((error: Error) => {
      if (!isClearText(error)) throw error;
      if (!settings.isPeerTlsOptional) throw new Error("the member does not use TLS, but this node has TLS_CERT");
      log.warn({ member: addressText(target.server) }, "member has no TLS: asking it to add this node in clear text");
      return askToJoin(target, { ...settings, tls: null });
    });

  /** If all addresses fail, rejects with each of their reasons. */
  async function askAtAny(server: Address, addresses: readonly string[]): Promise<void> {
    const reasons = new Set<string>();
    for (const address of addresses) {
      if (isStopped) return;
      try {
        return await askWithTlsIfPossible({ server, address });
      } catch (error) {
        reasons.add((error as Error).message);
      }
    }
    throw new Error([...reasons].sort().join("; "));
  }

  async function attempt(number: number): Promise<void> {
    const { server, addresses } = members[number % members.length] as (typeof members)[number];
    const target = addressText(server);
    const problem = await addresses()
      .then((found) => askAtAny(server, found))
      .then(
        () => null,
        ({ message }: Error) => message,
      );
    if (isStopped) return;
    if (problem === null) log.info({ member: target }, "added to the cluster; receiving its log");
    else if (problem !== lastProblem) log.warn({ member: target, reason: problem }, "cannot join the cluster yet");
    lastProblem = problem ?? "";
    timer = setTimeout(() => void attempt(number + 1), problem === null ? timeoutMs : retryMs);
  }

  void attempt(0);
  return () => {
    isStopped = true;
    clearTimeout(timer);
  };
}

type Proof = Pick<Settings, "tls" | "joinTokenFile">;

/** Rejects with what is wrong, also if a file cannot be read. */
async function call<Request, Response>(
  target: Target,
  { path, requestSerialize, responseDeserialize }: MethodDefinition<Request, Response>,
  request: Request,
  { tls, joinTokenFile }: Proof,
): Promise<Response> {
  const metadata = new Metadata();
  if (joinTokenFile !== null) metadata.set("authorization", `Bearer ${readToken(joinTokenFile)}`);
  const client = openChannel({ ...target, proxy: null, secureContext: secureContextOf(tls) });
  try {
    return await new Promise<Response>((resolve, reject) => {
      const options = { deadline: Date.now() + timeoutMs };
      client.makeUnaryRequest<Request, Response>(
        path,
        requestSerialize,
        responseDeserialize,
        request,
        metadata,
        options,
        (error, response) => (response === undefined ? reject(new Error(error?.details)) : resolve(response)),
      );
    });
  } finally {
    client.close();
  }
}

const secureContextOf = (tls: TlsFiles | null): SecureContext | null =>
  tls === null ? null : createSecureContext(readTlsFiles(tls));

const { addMember, listMembers } = ClusterServiceService;
