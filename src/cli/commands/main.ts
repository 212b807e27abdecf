// The entry point of all commands but `serve` and `run`, and of their bundle.

import { newProgram } from "../program.ts";
import { execute } from "../root.ts";

void execute(newProgram());
