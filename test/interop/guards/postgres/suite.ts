// Plays scripts to the driver of one language. The driver is reused until a script fails.

import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { findOrInstall, pgbouncer, postgres } from "../../../support/debian.ts";
import type { Report } from "../../../support/report.ts";
import { startPgBouncer, startPostgres } from "../../../support/servers.ts";
import { type Environment, load, type Postgres, postgresUrl } from "../packages.ts";
import { Driver } from "./driver.ts";
import { type Library, type Route, Scene, writesTables } from "./scene.ts";
import type { Script } from "./scripts.ts";

export interface Database {
  /** The variables of `psql`. */
  readonly env: Environment;
  readonly routes: readonly Route[];
  readonly observer: Postgres;
}

/** After `installExamples`: runs `use` with a new PostgreSQL, and PgBouncer in front of it. */
export async function withDatabase(report: Report, use: (database: Database) => Promise<void>): Promise<void> {
  const found = await findOrInstall(postgres);
  if (found.folder === null) return report.skip("the guards work with PostgreSQL", found.reason);
  const server = await startPostgres(found.folder);
  const cleanUps = [server.stop];
  try {
    const routes: Route[] = [{ name: "direct", url: postgresUrl(server.env) }];
    const { folder, reason } = await findOrInstall(pgbouncer);
    if (folder === null) report.skip("the guards work through PgBouncer", reason);
    else {
      const bouncer = await startPgBouncer(folder, server);
      cleanUps.unshift(bouncer.stop);
      routes.push({ name: "pgbouncer", url: postgresUrl(bouncer.env) });
    }
    const observer = new (load("pg").Client)(postgresUrl(server.env));
    await observer.connect();
    cleanUps.unshift(() => observer.end());
    await observer.query(`${postgresFenceSql} ${writesTables}`);
    await use({ env: server.env, routes, observer });
  } finally {
    for (const cleanUp of cleanUps) await cleanUp();
  }
}

export class Player {
  readonly #command: readonly string[];
  readonly #libraries: readonly Library[];
  readonly #database: Database;
  readonly #checksConnections: boolean;
  /** The state of a new connection, for each library and route. */
  readonly #states = new Map<string, string>();
  #driver: Driver | null = null;

  constructor(command: readonly string[], libraries: readonly Library[], database: Database, checksConnections = true) {
    this.#checksConnections = checksConnections;
    this.#command = command;
    this.#libraries = libraries;
    this.#database = database;
  }

  librariesFor({ only }: Script): Library[] {
    return this.#libraries.filter((library) => only?.(library) ?? true);
  }

  /**
   * Plays the script with each library on each route, and checks F8 after it. Rejects at the first failure, with its
   * transcript.
   */
  async play(script: Script): Promise<void> {
    for (const library of this.librariesFor(script)) {
      for (const route of this.#database.routes.filter(({ name }) => name === "direct" || !library.isDirect)) {
        this.#driver ??= new Driver(this.#command);
        const driver = this.#driver;
        const scene = new Scene(driver, library, route, this.#database.observer);
        try {
          const [job, key] = [await scene.connect(), `${library.name}, ${route.name}`];
          const state = this.#states.get(key) ?? (await scene.stateOf(job));
          this.#states.set(key, state);
          await script.run(job, scene);
          if (this.#checksConnections) await scene.checkConnections(state, script.mayClose === true);
          await scene.close();
          driver.takeTranscript();
        } catch (error) {
          await this.stop();
          throw new Error(`${library.name}, ${route.name}: ${(error as Error).message}\n${driver.takeTranscript()}`);
        }
      }
    }
  }

  async stop(): Promise<void> {
    await this.#driver?.stop();
    this.#driver = null;
  }
}
