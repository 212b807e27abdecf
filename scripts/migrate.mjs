// `npm run migrate -- FILE DIRECTORY…`: writes the data of release b606a57 as a backup file.

import { runProgram } from "./setup.mjs";

await runProgram("tools/migrate/main.js", { startsOthers: true });
