// Loaded into a node with `--import`: while the file DATA_DIR.stalled exists, no flush of its log ends. The files
// DATA_DIR.waiting and DATA_DIR.flushed show that a flush has had to wait, and that one has ended.

import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";

const { fdatasync } = fs;
const directory = process.env.DATA_DIR;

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

Object.assign(fs, { fdatasync: stallingFlush });
syncBuiltinESMExports();
