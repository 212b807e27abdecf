import { failoverSuite } from "./scenarios-failover.ts";

failoverSuite("scenarios: failover across regions", { regions: 3, size: 1 }).run();
