// The entry point of the thread `clients`.

import { serveThread } from "../../host/worker-thread.ts";
import { clients, gateway } from "../actor-registry.ts";

serveThread({ clients, gateway });
