// Loaded into a node with `--import`: while the file DATA_DIR.stalled exists, no flush of its log ends. The files
// DATA_DIR.waiting and DATA_DIR.flushed show that a flush has had to wait, and that one has ended. While
// DATA_DIR.uneven exists, half of the flushes take 200 ms longer, as on a disk that another program writes to.

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { createRandom } from "../../model/sim/plans/random.ts";

const { fdatasync } = fs;
const directory = process.env.DATA_DIR;
const random = createRandom(1, "uneven disk").next;

function stallingFlush(file: number, done: fs.NoParamCallback): void {
  if (!fs.existsSync(`${directory}.stalled`)) {
    fdatasync(file, (error) => {
      done(error);
      setImmediate(() => fs.writeFileSync(`${directory}.flushed`, ""));
    });
    return;
  }
  fs.writeFileSync(`${directory}.waiting`, "");
  setTimeout(stallingFlush, 10, file, done);
}

function slowFlush(file: number, done: fs.NoParamCallback): void {
  if (fs.existsSync(`${directory}.uneven`) && random() < 0.5) setTimeout(stallingFlush, 200, file, done);
  else stallingFlush(file, done);
}

Object.assign(fs, { fdatasync: slowFlush });
syncBuiltinESMExports();
