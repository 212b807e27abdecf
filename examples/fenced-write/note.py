"""Locks the note that its argument names, reads a line, and stores it in PostgreSQL behind a fence."""

import os
import sys

import psycopg

import lockmgr

STORE = "INSERT INTO notes VALUES (%s, %s) ON CONFLICT (name) DO UPDATE SET body = EXCLUDED.body"
name = sys.argv[1]

with psycopg.connect() as database, lockmgr.connect(os.environ.get("LOCKMGR_ENDPOINTS", "localhost:9090")) as client:
    try:
        with client.lock(name) as lock:
            body = input(f"holds token {lock.token}; type the note\n")
            with database.transaction():
                database.execute("SET LOCAL idle_in_transaction_session_timeout = '10s'")
                database.execute("CALL lockmgr_fence(%s, %s)", (name, lock.token))
                database.execute(STORE, (name, body))
            print("stored")
    except psycopg.Error as error:
        if error.sqlstate != "LM001":
            raise
        print("rejected: a later holder has written")
