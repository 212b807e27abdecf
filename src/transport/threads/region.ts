// The entry point of the thread `region`.

import { serveThread } from "../../host/worker-thread.ts";
import { history, region } from "../actor-registry.ts";

serveThread({ history, region });
