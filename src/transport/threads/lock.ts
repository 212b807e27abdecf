// The entry point of the thread `lock`.

import { serveThread } from "../../host/worker-thread.ts";
import { lock } from "../actor-registry.ts";

serveThread({ lock });
