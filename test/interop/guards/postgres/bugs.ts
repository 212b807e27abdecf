// The bugs that are planted in the guards for PostgreSQL. Each language has one for every rule that its guard enforces.

import type { Bug } from "../../clients/protocol/bugs/bug.ts";
import type { Language } from "./languages.ts";

type Row = readonly [rule: string, name: string, search: string, replace: string];

const inFile = (file: string, rows: readonly Row[]): Bug[] =>
  rows.map(([rule, name, search, replace]) => ({ rule, name, file, search, replace }));

const unchecked = "a smaller token is accepted";
const ownSnapshot = "the token is compared with the fence from before the wait";
const openAccepted = "an open transaction is accepted";
const noClaim = "two guards share a transaction";
const errorCommits = "an error of the block commits";
const commitAllowed = "the block can commit";
const endUnnoticed = "the end of the transaction is not noticed";
const lateRollback = "a rollback just before the commit is not noticed";
const unconfirmed = "an unconfirmed commit is reported as invalid";
const settingLasts = "a setting outlasts the transaction";
const staysOpen = "a connection whose rollback fails stays open";
const idleLasts = "the idle limit outlasts the transaction";
const outside = "a fence is raised outside a transaction";

/** A subquery sees the row as it was when the statement began. */
const greatest = "GREATEST(fence.token, EXCLUDED.token)";
const earlierFence = "(SELECT max(token) FROM lock_fences WHERE resource = fence.resource)";
const earlierGreatest = `GREATEST(${earlierFence}, EXCLUDED.token)`;

export const bugs: Readonly<Record<Language, readonly Bug[]>> = {
  typescript: [
    ...inFile("src/client/guards/postgres.cts", [
      ["G1", unchecked, " WHERE fence.token <= EXCLUDED.token", ""],
      ["G2", ownSnapshot, "WHERE fence.token <=", `WHERE COALESCE(${earlierFence}, 0) <=`],
      ["G4", noClaim, "if (taken === true)", "if (false)"],
      ["G6", commitAllowed, "await connection.query(forbidCommit);", ""],
      ["G7", endUnnoticed, "if (now.id !== id)", "if (false)"],
      ["G7", lateRollback, 'if (status === "aborted")', "if (false)"],
      ["G7", unconfirmed, '"UNKNOWN_OUTCOME"', '"INVALID"'],
      ["G8", "the connection stays claimed", "inUse.delete(connection);", ""],
      [
        "G8",
        "a commit that was not sent leaves its transaction",
        "sent.\n    await rollBack(connection, id);",
        "sent.",
      ],
      ["G8", settingLasts, "AS taken`", "AS taken, set_config('work_mem', '1MB', false)`"],
      ["G9", idleLasts, "$1, true)", "$1, false)"],
      ["G9", "a closed connection ends the process", "= surviveErrors(connection);", "= () => undefined;"],
      ["G9", "the limit in the caller's transaction ends the process", "    surviveErrors(connection);", ""],
      ["G10", outside, "if (inside !== true)", "if (false)"],
    ]),
    ...inFile("src/client/guards/postgres-connection.cts", [
      ["G3", openAccepted, 'if (status === "I")', "if (true)"],
      ["G3", "a wrapper in a transaction is accepted", "open === true ? null", "open === true ? async () => true"],
      ["G7", "a write after a rollback commits by itself", 'if (status !== "I") return;', "return;"],
    ]),
    ...inFile("src/client/guards/postgres-rollback.cts", [
      ["G5", errorCommits, 'client.query("ROLLBACK")', 'client.query("CLOSE ALL; COMMIT")'],
      ["G8", staysOpen, "client.end?.()", "undefined"],
      [
        "G8",
        "the guard closes a connection after every error",
        'client.query("ROLLBACK")',
        'client.query("ROLLBACK; SELECT 1 / 0")',
      ],
    ]),
  ],
  python: inFile("clients/python/src/lockmgr/guards.py", [
    ["G1", unchecked, "if int(latest) != token:", "if False:"],
    ["G2", ownSnapshot, greatest, earlierGreatest],
    ["G3", openAccepted, "if status in _STATUSES_IN_TRANSACTION:", "if False:"],
    ["G3", "a BEGIN statement in Django is accepted", "_status_of(connection.connection)", "None"],
    [
      "G3",
      "the confirmation commits the transaction of another job",
      "if _status_of(connection) in _STATUSES_IN_TRANSACTION:",
      "if False:",
    ],
    ["G4", noClaim, "if id(connection) in _in_use:", "if False:"],
    [
      "G5",
      errorCommits,
      "_roll_back(connection)\n        raise\n",
      '_execute(connection, "CLOSE ALL"); connection.commit()\n        raise\n',
    ],
    ["G6", commitAllowed, "_execute(connection, _FORBID_COMMIT)", "pass"],
    ["G7", endUnnoticed, "elif _query(connection, _TRANSACTION_ID) != transaction_id:", "elif False:"],
    ["G7", lateRollback, 'if status == "aborted":', "if False:"],
    ["G7", unconfirmed, '"UNKNOWN_OUTCOME"', '"INVALID"'],
    ["G8", "autocommit stays off", "autocommit = connection.autocommit\n", "autocommit = False\n"],
    [
      "G8",
      "autocommit stays on",
      "connection.autocommit = autocommit",
      "connection.autocommit = autocommit\n                connection.autocommit = True",
    ],
    [
      "G8",
      "the confirmation leaves its transaction",
      "with _psycopg_transaction(connection):\n        return",
      "if True:\n        return",
    ],
    ["G8", "psycopg2 loses its isolation level", "in settings.items():", "in ():"],
    ["G8", staysOpen, "connection.close()\n        if not", "raise\n        if not"],
    ["G8", "a transaction whose end was left out stays open", "== _STATUS_IDLE_IN_TRANSACTION", "is None"],
    ["G9", idleLasts, "%s, true)", "%s, false)"],
    ["G10", outside, "WHERE txid_current()::text = %s", "WHERE %s::text IS NOT NULL"],
  ]),
  go: inFile("clients/go/guards/postgres.go", [
    ["G1", unchecked, "latest != fence.Token", "latest == 0"],
    ["G2", ownSnapshot, greatest, earlierGreatest],
    ["G5", errorCommits, "failure := t.rollback()", 't.tx.Exec("CLOSE ALL")\nfailure := t.commit()'],
    ["G5", "open rows fail the guard", "t.addGate(ctx)", "ctx.Err()"],
    ["G6", commitAllowed, "tx.ExecContext(ctx, forbidCommit)", 'tx.ExecContext(ctx, "SELECT")'],
    ["G7", endUnnoticed, "current.String != id", "false"],
    ["G7", "a commit that was left out is a success", "if t.isConfirmed {", "if true {"],
    [
      "G8",
      "the cursor outlasts the transaction",
      '"CLOSE lockmgr_guard"',
      `"CLOSE ALL; DECLARE c CURSOR WITH HOLD FOR SELECT"`,
    ],
    ["G9", idleLasts, "$1, true)", "$1, false)"],
    ["G10", outside, "if !id.Valid {", "if false {"],
  ]),
  java: inFile("clients/java/client/src/main/java/lockmgr/PostgresFence.java", [
    ["G1", unchecked, "Long.parseLong(latest) != token", "latest.isEmpty()"],
    ["G2", ownSnapshot, greatest, earlierGreatest],
    [
      "G3",
      openAccepted,
      "if (!connection.getAutoCommit()) {",
      "if (!connection.getAutoCommit()) { connection.setAutoCommit(true); } else if (false) {",
    ],
    [
      "G3",
      "a BEGIN statement is accepted",
      "transaction.\n      connection.setReadOnly(connection.isReadOnly());",
      "transaction.\n      connection.isReadOnly();",
    ],
    ["G4", noClaim, "!IN_USE.add(connection)", "false"],
    ["G5", errorCommits, "connection.rollback();", 'execute(connection, "CLOSE ALL"); connection.commit();'],
    ["G6", commitAllowed, "execute(connection, FORBID_COMMIT);", ""],
    ["G7", endUnnoticed, "!transactionId.equals(query(connection, TRANSACTION_ID))", "false"],
    ["G7", lateRollback, '"aborted".equals(', '"".equals('],
    ["G7", unconfirmed, "Code.UNKNOWN_OUTCOME", "Code.INVALID"],
    [
      "G8",
      "auto-commit stays off",
      "try {\n      connection.setAutoCommit(true);",
      "try {\n      connection.getAutoCommit();",
    ],
    ["G8", staysOpen, "failure);\n      discard(connection, error);", "failure);"],
    ["G9", idleLasts, "?, true)", "?, false)"],
    ["G10", outside, "if (connection.getAutoCommit()) {", "if (false) {"],
  ]),
};
