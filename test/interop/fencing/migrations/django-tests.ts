// Checks the section "The trigger in tests" of examples/fencing with Django's test runner.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { postgresFenceSql } from "../../../../src/client/guards/index.cts";
import { type Environment, onPage, snippetsOf } from "../snippets.ts";
import { djangoProject } from "./python.ts";

const tests = `from django.db import DatabaseError, connection, transaction
from django.test import TestCase, TransactionTestCase
from .models import Report
from .snippet import save

def create_report():
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET LOCAL lockmgr.fenced = 'on'")
        Report.objects.create(id=7, body="old")

def call_outside_a_transaction():
    with connection.cursor() as cursor:
        cursor.execute("CALL lockmgr_fence('report:7', 1)")

# Both tests create the same report, so the second one needs the cleanup after the first.
class RealCommits(TransactionTestCase):
    def test_a_fenced_write_passes(self):
        create_report()
        self.assertTrue(save(7, 1, "new"))
        print("committed", Report.objects.get().body)

    def test_mistakes_are_detected(self):
        create_report()
        save(7, 1, "new")
        with self.assertRaisesMessage(DatabaseError, "needs a fenced transaction"):
            Report.objects.update(body="unfenced")
        with self.assertRaisesMessage(DatabaseError, "must be called in the transaction"):
            call_outside_a_transaction()
        print("detected")

class EnclosingTransaction(TestCase):
    def test_mistakes_are_hidden(self):
        save(7, 1, "new")
        Report.objects.create(id=7, body="unfenced")
        call_outside_a_transaction()
        print("hidden")
`;

export async function checkDjangoTests(env: Environment): Promise<void> {
  const runTests = async (trigger: string) => {
    const operations = [postgresFenceSql, trigger].map((sql) => `migrations.RunSQL("""${sql}""")`);
    const { cwd, module } = await djangoProject(operations, env);
    const snippet = snippetsOf("Your library", "####").get("Django") ?? "";
    const files = { "db.py": "from .models import Report", "snippet.py": snippet, "tests.py": tests };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, "shop", name), text);
    return module("django test --noinput");
  };
  const trigger = onPage("CREATE TRIGGER");
  assert.match(await runTests(trigger), /^hidden\ncommitted new\ndetected$/m);
  await assert.rejects(runTests(trigger.replace("DELETE", "DELETE OR TRUNCATE")), /couldn't be flushed/);
}
