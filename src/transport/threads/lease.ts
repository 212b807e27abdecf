// The entry point of the thread `lease`.

import { serveThread } from "../../host/worker-thread.ts";
import { lease } from "../actor-registry.ts";

serveThread({ lease });
