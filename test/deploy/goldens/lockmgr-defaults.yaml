---
# Source: lockmgr/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: locks-lockmgr
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: locks
  policyTypes: [Ingress, Egress]
  ingress:
    # Only nodes of this lockmgr cluster, in any namespace.
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              lockmgr/cluster: "lockmgr"
      ports:
        - { protocol: TCP, port: 9091 }
    # Nodes that join the cluster, clients, health checks and metrics.
    - from:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              lockmgr/cluster: "lockmgr"
        - namespaceSelector: {}
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: locks
      ports:
        - { protocol: TCP, port: 9090 }
        - { protocol: TCP, port: 8080 }
  egress:
    - to:
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              lockmgr/cluster: "lockmgr"
      ports:
        - { protocol: TCP, port: 9091 }
        - { protocol: TCP, port: 9090 }
    # DNS.
    - ports:
        - { protocol: UDP, port: 53 }
        - { protocol: TCP, port: 53 }
---
# Source: lockmgr/templates/supervisor.yaml
# The supervisor accepts no connections. It may connect to every address, because that of the API server is unknown.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: locks-lockmgr-supervisor
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: lockmgr-supervisor
      app.kubernetes.io/instance: locks
  policyTypes: [Ingress, Egress]
  egress:
    - {}
---
# Source: lockmgr/templates/poddisruptionbudget.yaml
# Drains evict one node at a time. The next one is evicted only after the previous one is ready again.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: locks-lockmgr
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  maxUnavailable: 1
  # A node that is not ready does not block a drain, unless too few of the other nodes are ready.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: locks
---
# Source: lockmgr/templates/serviceaccount.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: locks-lockmgr
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
automountServiceAccountToken: false
---
# Source: lockmgr/templates/supervisor.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: locks-lockmgr-supervisor
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
---
# Source: lockmgr/templates/configmap.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: locks-lockmgr
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
data:
  # Settings of all nodes in the region.
  common.env: |
    CLUSTER_ID=lockmgr
    REGION_ID=default
    REGION_PEERS=
    JOIN=locks-lockmgr.default.svc.cluster.local:9090
    CREATE_CLUSTER=false
    CREATED_FILE=/etc/lockmgr-founders/created.env
    DATA_DIR=/data
---
# Source: lockmgr/templates/founders.yaml
# The nodes that create the cluster. A node that is not in this list joins instead.
apiVersion: v1
kind: ConfigMap
metadata:
  name: locks-lockmgr-bootstrap
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
data:
  locks-lockmgr-0.env: |
    RAFT_PEERS=locks-lockmgr-1:locks-lockmgr-1.locks-lockmgr-headless.default.svc.cluster.local:9091,locks-lockmgr-2:locks-lockmgr-2.locks-lockmgr-headless.default.svc.cluster.local:9091
    JOIN=
    CREATE_CLUSTER=all
  locks-lockmgr-1.env: |
    RAFT_PEERS=locks-lockmgr-0:locks-lockmgr-0.locks-lockmgr-headless.default.svc.cluster.local:9091,locks-lockmgr-2:locks-lockmgr-2.locks-lockmgr-headless.default.svc.cluster.local:9091
    JOIN=
    CREATE_CLUSTER=all
  locks-lockmgr-2.env: |
    RAFT_PEERS=locks-lockmgr-0:locks-lockmgr-0.locks-lockmgr-headless.default.svc.cluster.local:9091,locks-lockmgr-1:locks-lockmgr-1.locks-lockmgr-headless.default.svc.cluster.local:9091
    JOIN=
    CREATE_CLUSTER=all
---
# Source: lockmgr/templates/supervisor.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: locks-lockmgr-supervisor
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
rules:
  - apiGroups: [apps]
    resources: [statefulsets]
    resourceNames: ["locks-lockmgr"]
    verbs: [get, patch]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods]
    resourceNames:
      - locks-lockmgr-0
      - locks-lockmgr-1
      - locks-lockmgr-2
    verbs: [delete]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [locks-lockmgr-bootstrap]
    verbs: [get]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [locks-lockmgr-created]
    verbs: [create, patch]
---
# Source: lockmgr/templates/supervisor.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: locks-lockmgr-supervisor
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: locks-lockmgr-supervisor
subjects:
  - kind: ServiceAccount
    name: locks-lockmgr-supervisor
    namespace: "default"
---
# Source: lockmgr/templates/services.yaml
# For clients: all nodes that can reach a leader.
apiVersion: v1
kind: Service
metadata:
  name: locks-lockmgr
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: clients
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
  ports:
    - name: grpc
      port: 9090
      targetPort: grpc
      appProtocol: grpc
    - name: http
      port: 8080
      targetPort: http
      appProtocol: http
---
# Source: lockmgr/templates/services.yaml
# For traffic between nodes: each node has its own DNS name, even if it is not ready, because nodes need each other to
# become ready. The name of the service has all their addresses, so a client library can avoid a dead machine.
apiVersion: v1
kind: Service
metadata:
  name: locks-lockmgr-headless
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/component: nodes
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
  ports:
    # Declared as TCP, so that a service mesh does not retry, balance or time out Raft messages.
    - name: tcp-region
      port: 9091
      targetPort: region
      appProtocol: tcp
    - name: grpc
      port: 9090
      targetPort: grpc
      appProtocol: grpc
    - name: http
      port: 8080
      targetPort: http
      appProtocol: http
---
# Source: lockmgr/templates/supervisor.yaml
# Ends the list of founders when the cluster exists, and holds updates while a pod is unhealthy.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: locks-lockmgr-supervisor
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
spec:
  replicas: 1
  revisionHistoryLimit: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr-supervisor
      app.kubernetes.io/instance: locks
  template:
    metadata:
      labels:
        # A different name than that of the nodes, so that the services do not select this pod.
        app.kubernetes.io/name: lockmgr-supervisor
        app.kubernetes.io/instance: locks
    spec:
      serviceAccountName: locks-lockmgr-supervisor
      enableServiceLinks: false
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: supervisor
          image: lockmgr:latest
          imagePullPolicy: IfNotPresent
          command: [node, --input-type=module, --eval]
          args:
            - |
              // Runs beside the nodes of a release, and does what Helm cannot do between its commands. It records that the cluster
              // exists, which ends the list of founders. And it holds the rolling update of the StatefulSet while a pod is unhealthy,
              // because with `podManagementPolicy: Parallel` Kubernetes waits only for pods with a higher number. It never deletes a
              // pod that is ready, and the nodes do not depend on it.
              
              import { readFileSync } from "node:fs";
              import http from "node:http";
              import https from "node:https";
              import { text } from "node:stream/consumers";
              import { setTimeout as pause } from "node:timers/promises";
              
              /** The HTTP address of the nodes, the folder of the service account, and the names of the release. */
              const [nodesAddress, account, namespace, name, regionSetting] = process.argv.slice(1);
              const { KUBERNETES_SERVICE_HOST, KUBERNETES_SERVICE_PORT } = process.env;
              const { LOCKMGR_CA, LOCKMGR_CERT, LOCKMGR_KEY, LOCKMGR_TOKEN_FILE } = process.env;
              const core = `/api/v1/namespaces/${namespace}`;
              const statefulSet = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${name}`;
              
              const pollMs = 1_000;
              /** A pod that is not ready for longer than this is broken, and not just restarting. */
              const restartMsMax = 60_000;
              /** A member that has not responded to the leader for longer than this is unhealthy. */
              const silenceMsMax = 5_000;
              /** After failures for so long this program exits, so that the status of its pod shows the problem. */
              const failureMsMax = 60_000;
              
              /**
               * @typedef {{ node_id: string, region_id: string, role: string, match_index: number, last_contact_ms?: number }} Member
               * @typedef {object} Pod
               * @property {number} number
               * @property {boolean} isHealthy
               * @property {boolean} isLeaving It is terminating, or its successor does not exist yet.
               * @property {boolean} isOutdated It is not leaving, and has another revision than the StatefulSet.
               * @property {boolean} isRestarting It is leaving, not ready yet, or has only just become ready.
               * @property {boolean} isBroken It has not been ready for longer than a restart takes.
               * @property {{ name: string, resourceVersion: string }} [metadata]
               * @typedef {{ type: "RollingUpdate" | "OnDelete", rollingUpdate: { partition: number } | null }} Strategy
               */
              
              /** @type {Member[]} The members as the leader sees them; empty if no node has listed them for a while. */
              let members = [];
              /** Without REGION_ID, it is empty until a node has reported the region that it has taken from its cluster. */
              let region = regionSetting;
              let listedAt = 0;
              let isRecorded = false;
              
              /** Files are read for every request, because tokens and certificates are renewed. */
              const read = (file) => (file ? readFileSync(file, "utf8").trim() : undefined);
              
              /** Resolves with the JSON of the response. An error has the `status` of the response, if there is one. */
              async function send(url, { token, body, type = "application/json", ...options }) {
                const headers = { "content-type": type, ...(token && { authorization: `Bearer ${token}` }) };
                const payload = body === undefined ? "" : JSON.stringify(body);
                // Node.js does not announce the body of a DELETE by itself.
                headers["content-length"] = Buffer.byteLength(payload);
                const response = await new Promise((resolve, reject) => {
                  (url.startsWith("https:") ? https : http)
                    .request(url, { ...options, headers, signal: AbortSignal.timeout(10_000) }, resolve)
                    .on("error", reject)
                    .end(payload);
                });
                const [status, content] = [response.statusCode, await text(response)];
                if (status >= 300) throw Object.assign(new Error(`${url}: ${status} ${content.trim()}`), { status });
                return JSON.parse(content);
              }
              
              function kubernetes(path, options = {}) {
                const host = KUBERNETES_SERVICE_HOST.includes(":") ? `[${KUBERNETES_SERVICE_HOST}]` : KUBERNETES_SERVICE_HOST;
                const credentials = { ca: read(`${account}/ca.crt`), token: read(`${account}/token`) };
                return send(`https://${host}:${KUBERNETES_SERVICE_PORT}${path}`, { ...credentials, ...options });
              }
              
              /** Each request has a new connection, because the service may lead to a node that is cut off. */
              async function listMembers() {
                try {
                  const credentials = { ca: read(LOCKMGR_CA), cert: read(LOCKMGR_CERT), key: read(LOCKMGR_KEY) };
                  const options = { ...credentials, token: read(LOCKMGR_TOKEN_FILE), agent: false };
                  const listed = await send(`${nodesAddress}/v1/members`, options);
                  region ||= (await send(`${nodesAddress}/v1/cluster`, options)).node.region_id;
                  members = listed.members;
                  listedAt = performance.now();
                } catch (error) {
                  if (performance.now() - listedAt > failureMsMax) members = [];
                  throw new Error(`cannot list the members: ${error.message}`);
                }
              }
              
              /** Creates the same object as founders.yaml. A leader lists the members only after it has committed an entry. */
              async function recordCluster() {
                if (isRecorded || members.length === 0) return;
                const { metadata } = await kubernetes(`${core}/configmaps/${name}-bootstrap`);
                const owner = { apiVersion: "v1", kind: "ConfigMap", name: metadata.name, uid: metadata.uid };
                await kubernetes(`${core}/configmaps/${name}-created?fieldManager=lockmgr-supervisor&force=true`, {
                  method: "PATCH",
                  type: "application/apply-patch+yaml",
                  body: {
                    apiVersion: "v1",
                    kind: "ConfigMap",
                    metadata: { name: `${name}-created`, ownerReferences: [owner] },
                    data: { "created.env": "CREATE_CLUSTER=false\n" },
                  },
                });
                isRecorded = true;
                console.log("the cluster exists: no node of this release creates another one");
              }
              
              /** A new leader knows no entry of a member that has not responded to it yet. @param {Member} member */
              const votes = ({ role, match_index, last_contact_ms }) =>
                role === "leader" || (role === "follower" && match_index > 0 && last_contact_ms <= silenceMsMax);
              
              /**
               * With several regions, a node stays ready when it is cut off. So the view of the leader counts, too.
               * @returns {Pod}
               */
              function describe(number, pod, revision) {
                if (pod === undefined)
                  return { number, isHealthy: false, isLeaving: true, isOutdated: false, isRestarting: true, isBroken: false };
                const { metadata, status } = pod;
                const readiness = status.conditions?.find(({ type }) => type === "Ready");
                const isReady = readiness?.status === "True";
                const isLeaving = metadata.deletionTimestamp !== undefined;
                const sinceMs = Date.now() - Date.parse(readiness?.lastTransitionTime ?? metadata.creationTimestamp);
                const isBroken = !isReady && sinceMs > restartMsMax;
                const id = region === "default" ? metadata.name : `${region}/${metadata.name}`;
                const member = members.find(({ node_id }) => node_id === id);
                return {
                  number,
                  metadata,
                  isHealthy: isReady && !isLeaving && (member === undefined || votes(member)),
                  isLeaving,
                  isOutdated: !isLeaving && metadata.labels["controller-revision-hash"] !== revision,
                  isRestarting: isReady ? isLeaving || sinceMs < silenceMsMax : !isBroken,
                  isBroken,
                };
              }
              
              /**
               * Decides whether Kubernetes may go on. It also holds an update that has not begun, because a rollback or a tool other
               * than Helm begins one without looking at the pods.
               * @param {Pod[]} pods
               * @param {boolean} isUpdating
               * @returns {Strategy}
               */
              function strategyFor(pods, isUpdating) {
                const proceed = { type: "RollingUpdate", rollingUpdate: null };
                const hold = { type: "RollingUpdate", rollingUpdate: { partition: pods.length } };
                const unhealthy = pods.filter(({ isHealthy }) => !isHealthy);
                if (unhealthy.length === 0) {
                  // The restart of its only node takes a whole region down.
                  const needsOthers = pods.length === 1 && members.some((member) => member.region_id !== region && !votes(member));
                  return needsOthers ? hold : proceed;
                }
                if (!isUpdating) return hold;
                // Kubernetes updates `next`, and first waits for the pods above it. A partition in this usual case would let
                // `kubectl rollout status` end too early.
                const next = pods.findLast(({ isOutdated }) => isOutdated);
                if (unhealthy.every((pod) => pod === next || (pod.isRestarting && pod.number > (next?.number ?? -1)))) return proceed;
                // Below a partition, a deleted pod would return with the old revision.
                const isReplacing = unhealthy.some(({ isLeaving, isOutdated, isBroken }) => isLeaving || (isOutdated && isBroken));
                return isReplacing ? { type: "OnDelete", rollingUpdate: null } : hold;
              }
              
              /** @param {Strategy} strategy */
              const summary = ({ type, rollingUpdate }) =>
                type === "OnDelete" ? "replace only unhealthy pods" : rollingUpdate?.partition ? "are held" : "may proceed";
              
              async function steerUpdate() {
                const { metadata, spec, status } = await kubernetes(statefulSet);
                // The revisions in the status are not up to date yet.
                if (status.observedGeneration !== metadata.generation) return;
                const selector = Object.entries(spec.selector.matchLabels).map((label) => label.join("="));
                const { items } = await kubernetes(`${core}/pods?labelSelector=${encodeURIComponent(selector.join())}`);
                const podAt = (number) => items.find((pod) => pod.metadata.name === `${name}-${number}`);
                const pods = Array.from({ length: spec.replicas }, (_, at) => describe(at, podAt(at), status.updateRevision));
                const isUpdating = status.currentRevision !== status.updateRevision || pods.some(({ isOutdated }) => isOutdated);
                const updateStrategy = strategyFor(pods, isUpdating);
                if (summary(updateStrategy) !== summary(spec.updateStrategy)) {
                  await kubernetes(`${statefulSet}?fieldManager=lockmgr-supervisor`, {
                    method: "PATCH",
                    type: "application/merge-patch+json",
                    body: { metadata: { resourceVersion: metadata.resourceVersion }, spec: { updateStrategy } },
                  });
                  const unhealthy = new Set([
                    ...pods.filter(({ isHealthy }) => !isHealthy).map(({ number }) => `${name}-${number}`),
                    ...members.filter((member) => !votes(member)).map(({ node_id }) => node_id),
                  ]);
                  console.log(`updates ${summary(updateStrategy)}; unhealthy: ${[...unhealthy].join(", ") || "none"}`);
                } else if (updateStrategy.type === "OnDelete") {
                  // The update may be the fix for these pods.
                  for (const { metadata } of pods.filter(({ isOutdated, isBroken }) => isOutdated && isBroken)) {
                    const options = { method: "DELETE", body: { preconditions: { resourceVersion: metadata.resourceVersion } } };
                    await kubernetes(`${core}/pods/${metadata.name}`, options);
                    console.log(`${metadata.name} is not ready, so it is updated first`);
                  }
                }
              }
              
              /** Repeats a step for ever, and logs each problem once. */
              async function repeat(step, { isEssential }) {
                let [succeededAt, lastProblem] = [performance.now(), ""];
                for (;;) {
                  try {
                    await step();
                    [succeededAt, lastProblem] = [performance.now(), ""];
                  } catch (error) {
                    // After a conflict, the next step sees the changed object.
                    if (error.status !== 409 && error.message !== lastProblem) console.error(error.message);
                    lastProblem = error.message;
                    if (isEssential && performance.now() - succeededAt > failureMsMax) process.exit(1);
                  }
                  await pause(pollMs);
                }
              }
              
              // The first process of a container has no default action for this signal.
              process.on("SIGTERM", () => process.exit(0));
              // A new supervisor must not end a hold before it knows the members. The loop below logs a failure.
              for (let attempt = 0; attempt < 5 && members.length === 0; attempt++) await listMembers().catch(() => undefined);
              await Promise.all([
                repeat(listMembers, { isEssential: false }),
                repeat(recordCluster, { isEssential: true }),
                repeat(steerUpdate, { isEssential: true }),
              ]);
            - --
            - http://locks-lockmgr.default.svc.cluster.local:8080
            - /var/run/secrets/kubernetes.io/serviceaccount
            - default
            - locks-lockmgr
            - default
          resources:
            requests: { cpu: 50m, memory: 64Mi }
            limits: { memory: "256Mi" }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
            runAsNonRoot: true
---
# Source: lockmgr/templates/statefulset.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: locks-lockmgr
  labels:
    helm.sh/chart: lockmgr-0.14.0
    app.kubernetes.io/name: lockmgr
    app.kubernetes.io/instance: locks
    app.kubernetes.io/version: "0.14.0"
    app.kubernetes.io/managed-by: Helm
  annotations:
    # An upgrade that changes the nodes or the regions changes the members: see members.yaml.
    lockmgr/cluster: "lockmgr"
    lockmgr/region: "default"
    lockmgr/nodes: "3"
    lockmgr/regions: "default"
spec:
  serviceName: locks-lockmgr-headless
  replicas: 3
  # Starts all nodes at once: a node is ready when its region has a leader, so a single node would never become ready.
  # With this policy, an update does not wait for pods with a lower number: see files/supervisor.mjs.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  revisionHistoryLimit: 5
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      app.kubernetes.io/name: lockmgr
      app.kubernetes.io/instance: locks
  template:
    metadata:
      labels:
        app.kubernetes.io/name: lockmgr
        app.kubernetes.io/instance: locks
        lockmgr/cluster: "lockmgr"
      annotations:
        checksum/config: 426e606bdebc54123f66b790ba5bc34e9a661fe9670c752a27bbae12face80eb
    spec:
      serviceAccountName: locks-lockmgr
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: lockmgr
                  app.kubernetes.io/instance: locks
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: lockmgr
              app.kubernetes.io/instance: locks
      containers:
        - name: lockmgr
          image: lockmgr:latest
          imagePullPolicy: IfNotPresent
          # Kubernetes inserts the name of the pod. Variables in `env` take precedence over those in `envFrom`.
          command:
            - node
            - --max-old-space-size=1024
            - --enable-source-maps
            - --env-file=/etc/lockmgr/common.env
            - --env-file-if-exists=/etc/lockmgr-founders/$(NODE_ID).env
            - --env-file-if-exists=/etc/lockmgr-founders/created.env
            - /app/dist/src/main.js
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: REGION_ADDRESS
              value: "$(NODE_ID).locks-lockmgr-headless.default.svc.cluster.local:9091"
            # True only if a port has no authentication, which needs the value openAccess or development.
            - name: OPEN_ACCESS
              value: "true"
          ports:
            - name: grpc
              containerPort: 9090
            - name: http
              containerPort: 8080
            - name: region
              containerPort: 9091
          startupProbe:
            httpGet:
              path: /healthz
              port: http
              scheme: HTTP
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          # Checks that the process responds. A node without a quorum or a leader is alive, because a restart would not
          # help.
          livenessProbe:
            httpGet:
              path: /healthz
              port: http
              scheme: HTTP
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          # Checks that the node can reach a leader.
          readinessProbe:
            httpGet:
              path: /readyz
              port: http
              scheme: HTTP
            failureThreshold: 2
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            preStop:
              # During this time the pod is removed from the endpoints. After SIGTERM, the node transfers its
              # leadership, completes its requests and exits.
              exec:
                command: [sleep, "5"]
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 500m
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
            runAsNonRoot: true
          volumeMounts:
            - name: data
              mountPath: /data
            - name: config
              mountPath: /etc/lockmgr
              readOnly: true
            - name: founders
              mountPath: /etc/lockmgr-founders
              readOnly: true
            - name: tmp
              mountPath: /tmp
      volumes:
        - name: config
          configMap:
            name: locks-lockmgr
        # See founders.yaml.
        - name: founders
          projected:
            sources:
              - configMap: { name: locks-lockmgr-bootstrap, optional: true }
              - configMap: { name: locks-lockmgr-created, optional: true }
        - name: tmp
          emptyDir:
            sizeLimit: 64Mi
  volumeClaimTemplates:
    - metadata:
        name: data
        labels:
          app.kubernetes.io/name: lockmgr
          app.kubernetes.io/instance: locks
        annotations:
          # The identity of the data, and the members at the installation. Kubernetes rejects other values, because
          # volume claim templates are immutable. `helm upgrade` looks up the existing ones. Tools that do not look them
          # up would not change the members either.
          lockmgr/cluster: "lockmgr"
          lockmgr/region: "default"
          lockmgr/nodes: "3"
          lockmgr/regions: "default"
      spec:
        accessModes:
          - ReadWriteOnce
        resources:
          requests:
            storage: "10Gi"
---
# Source: lockmgr/templates/tests/locks.yaml
apiVersion: v1
kind: Pod
metadata:
  name: locks-lockmgr-test
  labels:
    # A different name than that of the nodes, so that the services do not select this pod.
    app.kubernetes.io/name: lockmgr-test
    app.kubernetes.io/instance: locks
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  serviceAccountName: locks-lockmgr
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    fsGroup: 1000
    fsGroupChangePolicy: OnRootMismatch
    runAsGroup: 1000
    runAsNonRoot: true
    runAsUser: 1000
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: test
      image: lockmgr:latest
      imagePullPolicy: IfNotPresent
      command: [node, --input-type=module, --eval]
      args:
        - |
          // Run by `helm test`: acquires a lock through the client service, checks that another client cannot get it, and
          // releases it.
          
          import { readFileSync } from "node:fs";
          import http from "node:http";
          import https from "node:https";
          import { text } from "node:stream/consumers";
          
          const [base] = process.argv.slice(-1);
          const { LOCKMGR_CA, LOCKMGR_CERT, LOCKMGR_KEY, LOCKMGR_TOKEN_FILE } = process.env;
          const read = (file) => (file ? readFileSync(file, "utf8").trim() : undefined);
          const credentials = { ca: read(LOCKMGR_CA), cert: read(LOCKMGR_CERT), key: read(LOCKMGR_KEY) };
          const token = read(LOCKMGR_TOKEN_FILE);
          const name = `helm-test-${Date.now()}-${Math.random()}`;
          /** Less than the five minutes that helm waits. */
          const deadline = Date.now() + 240_000;
          
          /** Resolves with the status and the text of the response. */
          function send(path, body) {
            const options = {
              ...credentials,
              method: "POST",
              headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
              signal: AbortSignal.timeout(30_000),
            };
            return new Promise((resolve, reject) => {
              (base.startsWith("https:") ? https : http)
                .request(base + path, options, (response) =>
                  text(response).then((content) => resolve({ status: response.statusCode, content }), reject),
                )
                .on("error", reject)
                .end(JSON.stringify(body));
            });
          }
          
          /** Retries server errors, which occur for example during an election. */
          async function post(path, body) {
            for (;;) {
              let problem;
              try {
                const { status, content } = await send(path, body);
                if (status < 500) return { status, ...JSON.parse(content) };
                problem = `${status} ${content}`;
              } catch (error) {
                problem = String(error);
              }
              if (Date.now() > deadline) throw new Error(`${path}: ${problem}`);
              console.log(`${path}: ${problem}; retrying`);
              await new Promise((resolve) => setTimeout(resolve, 2_000));
            }
          }
          
          function expect(rule, holds, response) {
            console.log(`${holds ? "ok  " : "FAIL"} ${rule}${holds ? "" : `: ${JSON.stringify(response)}`}`);
            if (!holds) process.exitCode = 1;
          }
          
          try {
            const one = await post("/v1/lease", { owner_id: "helm-test-1", ttl_seconds: 600 });
            const two = await post("/v1/lease", { owner_id: "helm-test-2", ttl_seconds: 600 });
            expect("leases are opened", one.status === 200 && two.status === 200, one);
            const held = { lock_name: name, owner_id: "helm-test-1", lease_id: one.leaseId };
            const granted = await post("/v1/lock/acquire", held);
            expect("a lock is granted with a fencing token", Number(granted.fencingToken) > 0, granted);
            const refused = await post("/v1/lock/acquire", { lock_name: name, owner_id: "helm-test-2", lease_id: two.leaseId });
            expect("another lease does not get the lock", refused.status === 400 && refused.code === 9, refused);
            const released = await post("/v1/lock/release", { lock_name: name, lease_id: one.leaseId });
            expect("the lock is released", released.released === true, released);
          } catch (error) {
            console.error(error.message);
            process.exitCode = 1;
          }
          // Stops the Istio proxy of this pod, if there is one. Otherwise the pod would not end.
          await fetch("http://127.0.0.1:15020/quitquitquit", { method: "POST", signal: AbortSignal.timeout(1_000) }).catch(
            () => undefined,
          );
          
        - --
        - http://locks-lockmgr.default.svc.cluster.local:8080
      resources:
        requests: { cpu: 50m, memory: 64Mi }
        limits: { memory: 256Mi }
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
          - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: true
