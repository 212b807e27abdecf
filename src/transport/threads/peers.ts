// The entry point of the thread `peers`.

import { serveThread } from "../../host/worker-thread.ts";
import { founding, peers } from "../actor-registry.ts";

serveThread({ founding, peers });
