// The entry point of the thread `consensus`.

import { serveThread } from "../../host/worker-thread.ts";
import { founding, peers, raft, storage } from "../actor-registry.ts";

serveThread({ founding, peers, raft, storage });
