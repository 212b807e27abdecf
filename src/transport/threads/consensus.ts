// The entry point of the thread `consensus`.

import { serveThread } from "../../host/worker-thread.ts";
import { raft, storage } from "../actor-registry.ts";

serveThread({ raft, storage });
