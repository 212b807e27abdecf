// All commands of this folder, for `definition.ts`, which loads them together.

export { renewCertificates, replaceCa } from "./commands/keys.ts";
export { addNode, removeNode } from "./commands/members.ts";
export { init, restoreCluster } from "./commands/new-cluster.ts";
export { addPrincipal, confirmTokens, removePrincipal, replaceToken } from "./commands/principals.ts";
export { addProxy } from "./commands/proxy.ts";
