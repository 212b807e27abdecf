// The entry point of the thread `peers`.

import { serveThread } from "../../host/worker-thread.ts";
import { peers } from "../actor-registry.ts";

serveThread({ peers });
