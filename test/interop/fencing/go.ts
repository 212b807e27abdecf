// Builds the snippets in Go, each with its imports and its connection.

import { cpSync } from "node:fs";
import { join } from "node:path";
import { fetchStep, throwIfFailed } from "../../support/fetching.ts";
import { has, Missing } from "../../support/needs.ts";
import { go } from "../clients/go.ts";
import { fencingFolder, type Library, project } from "./snippets.ts";

const standard = ["context", "errors", "fmt", "os", "strconv", "strings"];

/** `open` declares a function that returns the second argument of `save`. */
const library = (name: string, imports: string[], open: string, more: Partial<Library> = {}): Library => ({
  name,
  ...more,
  build: async (snippet) => {
    if (!has("Go")) throw new Missing("go");
    const main = `package main
      import (${[...standard, "github.com/jackc/pgx/v5/pgconn", ...imports].map((path) => `"${path}"`).join("; ")})
      ${snippet}
      ${open}
      func main() {
        db, err := open(os.Getenv("DATABASE_URL"))
        if err != nil { panic(err) }
        for _, step := range os.Args[1:] {
          digits, body, _ := strings.Cut(step, ":")
          token, _ := strconv.ParseUint(digits, 10, 64)
          saved, err := save(context.Background(), db, 7, token, body)
          if err != nil { fmt.Fprintln(os.Stderr, err); fmt.Println("failed") } else { fmt.Println(saved) }
        }
      }`;
    const cwd = project({ "main.go": main });
    cpSync(join(fencingFolder, "go"), cwd, { recursive: true });
    throwIfFailed(await fetchStep("go", ["mod", "download"], { cwd }));
    await go("build", ["-o", "program", "."], { cwd });
    return [join(cwd, "program")];
  },
});

export const goLibraries: readonly Library[] = [
  library(
    "pgx",
    ["github.com/jackc/pgx/v5", "github.com/jackc/pgx/v5/pgxpool"],
    `func open(url string) (*pgxpool.Pool, error) {
      if os.Getenv("PGBOUNCER") != "" { url += "?default_query_exec_mode=exec" }
      return pgxpool.New(context.Background(), url)
    }`,
    { isUsual: true },
  ),
  library(
    "GORM",
    ["gorm.io/driver/postgres", "gorm.io/gorm", "gorm.io/gorm/logger", "os/exec"],
    `type Report struct { ID int64; Body string }
    func open(url string) (*gorm.DB, error) {
      db, err := gorm.Open(postgres.Open(url), &gorm.Config{Logger: logger.Discard})
      command := os.Getenv("PREVIOUS_HOLDER")
      if err != nil || command == "" { return db, err }
      var early, again Report
      err = errors.Join(db.First(&early, 7).Error, exec.Command("sh", "-c", command).Run(), db.First(&again, 7).Error)
      if again.Body != "changed" { err = errors.Join(err, errors.New("the second read is stale")) }
      return db, err
    }`,
    { loadsEarly: true },
  ),
];
