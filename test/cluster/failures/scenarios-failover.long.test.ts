import { failoverSuite } from "./scenarios-failover.ts";

failoverSuite("scenarios: failover", { size: 3 }).run();
