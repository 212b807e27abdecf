// Starts a real Kubernetes control plane on loopback: etcd, the API server, the controller manager and, on request, the
// scheduler. It has no kubelet, so pods are created but never run. helm and kubectl get a configuration of their own,
// and never see a cluster of the user.

import { type ChildProcess, spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { newAuthority, newRsaKeys } from "../support/certificates.ts";
import { freePort } from "../support/nodes/ports.ts";
import { patienceMs } from "../support/patience.ts";
import { type RunResult, root, run } from "../support/run.ts";
import { definitionsFolder, usePrograms } from "./tools.ts";

export interface Kubernetes {
  /** Runs a command line with helm or kubectl in the root of the repository. */
  readonly shell: (line: string) => Promise<RunResult>;
  /** The same for a command that must succeed. Returns its standard output. */
  readonly must: (line: string) => Promise<string>;
  /** Sends a request to the API server. A string is applied as a manifest, and an object is a merge patch. */
  readonly call: (method: "GET" | "PATCH", path: string, body?: string | object) => Promise<Response>;
  /** The port of the API server on 127.0.0.1, and the certificate of its authority. */
  readonly server: { readonly port: number; readonly ca: string };
  /** The scheduler ignores volumes, because nothing provides them. */
  readonly startScheduler: () => void;
  /** Ends the processes and deletes their data. This also happens when this process exits. */
  readonly stop: () => void;
}

export interface Response {
  readonly status: number;
  readonly body: string;
}

/** The controllers that act on the objects of the charts. */
const controllers = ["statefulset", "job", "garbagecollector", "pvc-protection", "serviceaccount", "namespace"];

/** Saves processor time: Go programs collect garbage less often, and no idle thread looks for work. */
export const goRuntime = { GOGC: "400", GOMAXPROCS: "1" };

/** Halves the cost of a helm command. It suits objects that the API server validates strictly in another check. */
export const unvalidated = "--disable-openapi-validation";

/** Returns when the API server is ready and knows the custom resources of the charts. */
export async function startKubernetes(): Promise<Kubernetes> {
  await usePrograms("helm", "kubectl", "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler");
  const definitions = await definitionsFolder();
  const folder = mkdtempSync(join(tmpdir(), "lockmgr-kubernetes-"));
  const file = (name: string, content: string): string => {
    writeFileSync(join(folder, name), content);
    return join(folder, name);
  };
  const [port, etcdPort, etcdPeerPort] = [await freePort(), await freePort(), await freePort()];
  const server = `https://127.0.0.1:${port}`;
  const etcd = `http://127.0.0.1:${etcdPort}`;
  const token = randomUUID();
  const authority = newAuthority();
  const { cert, key } = authority.issue({ ips: ["127.0.0.1"], keys: await newRsaKeys() });
  const keyFile = file("server.key", key);
  const kubeconfig = file(
    "kubeconfig",
    JSON.stringify({
      clusters: [
        {
          name: "test",
          cluster: { server, "disable-compression": true, "certificate-authority": file("ca.crt", authority.cert) },
        },
      ],
      users: [{ name: "test", user: { token } }],
      contexts: [{ name: "test", context: { cluster: "test", user: "test" } }],
      "current-context": "test",
    }),
  );

  const children: ChildProcess[] = [];
  let crash: Error | null = null;
  const start = (program: string, flags: Readonly<Record<string, string | number | boolean>>): void => {
    const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`);
    const child = spawn(program, args, {
      env: { PATH: process.env.PATH, ...goRuntime },
      stdio: ["ignore", "ignore", "pipe"],
    });
    let log = "";
    child.stderr.on("data", (chunk) => {
      log = `${log}${chunk}`.slice(-4_000);
    });
    child.once("close", (code, signal) => {
      crash ??= new Error(`${program} ended with ${code ?? signal}:\n${log}`);
    });
    children.push(child);
  };
  const stop = (): void => {
    process.removeListener("exit", stop);
    for (const child of children) child.kill("SIGKILL");
    rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once("exit", stop);

  // These variables of helm would take precedence over the configuration.
  const overrides = Object.keys(process.env).filter((name) => /^HELM_(KUBE|NAMESPACE|DRIVER)/.test(name));
  const env = {
    ...Object.fromEntries(overrides.map((name) => [name, ""])),
    ...goRuntime,
    KUBECONFIG: kubeconfig,
    KUBECACHEDIR: join(folder, "cache"),
  };
  const shell: Kubernetes["shell"] = (line) => {
    if (crash !== null) throw crash;
    return run("sh", ["-c", `exec ${line}`], { cwd: root, env });
  };
  const must: Kubernetes["must"] = async (line) => {
    const { code, output, stdout } = await shell(line);
    if (code !== 0) throw new Error(`${line}\n${output}`);
    return stdout;
  };
  const call: Kubernetes["call"] = async (method, path, body) => {
    if (crash !== null) throw crash;
    const type = typeof body === "string" ? "application/apply-patch+yaml" : "application/merge-patch+json";
    const headers = { authorization: `Bearer ${token}`, ...(body !== undefined && { "content-type": type }) };
    const sent = request(server + path, {
      method,
      headers,
      ca: authority.cert,
      signal: AbortSignal.timeout(patienceMs),
    });
    sent.end(typeof body === "object" ? JSON.stringify(body) : body);
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    return { status: response.statusCode ?? 0, body: await text(response) };
  };

  try {
    start("etcd", {
      "data-dir": join(folder, "etcd"),
      "listen-client-urls": etcd,
      "advertise-client-urls": etcd,
      "listen-peer-urls": `http://127.0.0.1:${etcdPeerPort}`,
      "unsafe-no-fsync": true,
    });
    start("kube-apiserver", {
      "etcd-servers": etcd,
      "bind-address": "127.0.0.1",
      "secure-port": port,
      // The endpoints of the service `kubernetes` could not contain a loopback address.
      "advertise-address": "127.0.0.1",
      "endpoint-reconciler-type": "none",
      "tls-cert-file": file("server.crt", cert),
      "tls-private-key-file": keyFile,
      "token-auth-file": file("tokens.csv", `${token},admin,admin,system:masters\n`),
      "anonymous-auth": false,
      "authorization-mode": "RBAC",
      "service-account-issuer": server,
      "service-account-key-file": keyFile,
      "service-account-signing-key-file": keyFile,
      "service-cluster-ip-range": "10.96.0.0/16",
      // In a dry run, the service account of a pod does not exist.
      "disable-admission-plugins": "ServiceAccount",
      // These serve a cluster with many clients, and would only cost processor time here.
      "enable-priority-and-fairness": false,
      "watch-cache": false,
      profiling: false,
    });
    const giveUpAt = performance.now() + patienceMs;
    for (;;) {
      const { status, body } = await call("GET", "/readyz").catch((error) => ({ status: 0, body: `${error}` }));
      if (status === 200) break;
      if (crash !== null || performance.now() > giveUpAt) throw new Error(`the API server is not ready: ${body}`);
      await pause(200);
    }
    await must(`kubectl create --validate=false -f '${definitions}'`);
    await must(`kubectl wait --for=condition=Established --timeout=${patienceMs}ms crd --all`);
    start("kube-controller-manager", {
      kubeconfig,
      controllers: controllers.join(),
      "secure-port": 0,
      "leader-elect": false,
    });
  } catch (error) {
    stop();
    throw error;
  }
  const startScheduler = (): void => {
    const disabled = ["VolumeBinding", "VolumeZone", "VolumeRestrictions", "NodeVolumeLimits"].map((name) => ({
      name,
    }));
    const config = {
      apiVersion: "kubescheduler.config.k8s.io/v1",
      kind: "KubeSchedulerConfiguration",
      clientConnection: { kubeconfig },
      leaderElection: { leaderElect: false },
      profiles: [{ plugins: { multiPoint: { disabled } } }],
    };
    start("kube-scheduler", { config: file("scheduler.json", JSON.stringify(config)), "secure-port": 0 });
  };
  return { shell, must, call, startScheduler, server: { port, ca: authority.cert }, stop };
}
