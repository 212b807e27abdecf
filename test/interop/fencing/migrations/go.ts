// The migration tools of Go. They run as libraries, because their command lines link the drivers of all databases.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { fetchStep, throwIfFailed } from "../../../support/fetching.ts";
import { has, Missing } from "../../../support/needs.ts";
import { go } from "../../clients/go.ts";
import { fencingFolder, outputOf, project } from "../snippets.ts";
import { addTitle, createReports, type Row, type Tool } from "./tool.ts";

/** `layout` returns the name of the fence's file, and the first line of every migration. */
const tool = (name: string, layout: (row: Row) => { file: string; header: string }): Tool => ({
  name,
  migrate: async (row, env) => {
    if (!has("Go")) throw new Missing("go");
    const { file, header } = layout(row);
    const pathOf = (name: string) => join("migrations", file.replace("2_fence", name));
    const cwd = project({
      [pathOf("1_reports")]: header + createReports,
      [pathOf("2_fence")]: header + postgresFenceSql,
    });
    const source = { cwd: join(fencingFolder, "migrations", "go") };
    throwIfFailed(await fetchStep("go", ["mod", "download"], source));
    await go("build", ["-o", join(cwd, "migrate"), "."], source);
    const up = () => outputOf([join(cwd, "migrate"), name], { cwd, env });
    await up();
    return () => {
      writeFileSync(join(cwd, pathOf("3_title")), header + addTitle);
      return up();
    };
  },
});

export const goTools: readonly Tool[] = [
  tool("goose", ({ place }) => ({ file: "2_fence.sql", header: `${place}\n` })),
  tool("golang-migrate", ({ place }) => ({ file: place, header: "" })),
];
