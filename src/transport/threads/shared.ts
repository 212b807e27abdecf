// The entry point of the only thread with `THREADS=shared`.

import { serveThread } from "../../host/worker-thread.ts";
import * as registry from "../actor-registry.ts";

serveThread(registry);
