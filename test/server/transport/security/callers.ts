// Clients of nodes without an access file, which may do everything.

import { Socket } from "node:net";
import { pino } from "pino";
import { type Caller, openAccess } from "../../../../src/transport/security/access.ts";
import { newAudit } from "../../../../src/transport/security/audit.ts";

const silent = pino({ level: "silent" });

export const access = openAccess({ accessFile: null }, silent);
export const audit = newAudit("off", silent);
/** Returns a client with a connection of its own. */
export const anyone = (): Caller => access.identify(new Socket(), undefined);
