// fast-check with a fixed seed, so that every run tests the same cases. A failure is printed with its seed and path.

import * as fc from "fast-check";

fc.configureGlobal({ ...fc.readConfigureGlobal(), seed: 1_618_033_988 });

export { fc };
