// The Django view of PYTHON.md as it is printed, with a free lock, a busy one, a rejected request, and an outage.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { blocksOf } from "../../docs/page.ts";
import { at, withCluster } from "../../support/nodes/cluster.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import { webPython } from "./python-reloading.ts";

/** Its arguments are the endpoint and a scene. It prints the status, the header Retry-After, and the charges. */
const programWith = (view: string) => `import sys, threading, time
from unittest import mock
import django, lockmgr
from django.conf import settings
from django.db import connection, models, transaction
from django.http import HttpResponse
from django.test import Client
from django.urls import path
endpoint, scene = sys.argv[1:]
database = {"ENGINE": "django.db.backends.sqlite3", "NAME": f"{scene}.sqlite", "ATOMIC_REQUESTS": True}
settings.configure(DATABASES={"default": database}, ROOT_URLCONF=__name__, ALLOWED_HOSTS=["testserver"])
django.setup()
class Invoice(models.Model):
    is_billed = models.BooleanField(default=False)
    class Meta: app_label = "shop"
class Charge(models.Model):
    invoice = models.ForeignKey(Invoice, models.CASCADE)
    class Meta: app_label = "shop"
with connection.schema_editor() as editor:
    editor.create_model(Invoice)
    editor.create_model(Charge)
early = Invoice.objects.create(pk=7)
client = lockmgr.create_client(endpoint, ttl=${patienceMs / 1000})
${view}
urlpatterns = [path("<int:number>", bill)]

def bill_first(lock):
    while client.check("invoice/7").queue_length == 0:
        time.sleep(0.01)
    Charge.objects.create(invoice=early)
    Invoice.objects.update(is_billed=True)
    lock.release()

if scene == "busy":
    client.acquire("invoice/7", context="another request")
if scene in ("OVERLOADED", "QUOTA_EXCEEDED"):
    client = mock.Mock(**{"lock.side_effect": lockmgr.LockError(scene, "rejected")})
if scene == "second":
    threading.Thread(target=bill_first, args=[client.acquire("invoice/7", context="first")], daemon=True).start()
response = Client().post("/7")
print(response.status_code, response.get("Retry-After"), Charge.objects.count())`;

/** `dependencies` are those of the client, which is in the folder `client`. */
export async function checkView(client: string, dependencies: readonly string[]): Promise<void> {
  const python = await webPython(dependencies);
  const blocks = blocksOf(readFileSync(join(root, "docs/use/PYTHON.md"), "utf8"));
  const { text } = blocks.find(({ text }) => text.includes("def bill(request")) ?? assert.fail("no view is shown");
  await withCluster({ size: 1 }, async (cluster) => {
    const play = async (scene: string, view = text): Promise<string> => {
      const cwd = temporaryDirectory();
      writeFileSync(join(cwd, "shop.py"), programWith(view));
      const args = ["shop.py", at(cluster.sites, 0).grpc, scene];
      const { code, output, stdout } = await run(python, args, { cwd, env: { PYTHONPATH: client } });
      assert.equal(code, 0, output);
      return stdout;
    };
    // The printed timeout is too short for a grant on a busy machine.
    const patient = text.replace(/wait=\d+/, `wait=${patienceMs / 1000}`);
    assert.equal(await play("free", patient), "200 None 1\n");
    assert.equal(await play("second", patient), "200 None 1\n");
    assert.equal(await play("busy"), "503 5 0\n");
    for (const code of ["OVERLOADED", "QUOTA_EXCEEDED"]) assert.equal(await play(code), "503 5 0\n");
    await cluster.kill(0);
    assert.equal(await play("outage"), "503 5 0\n");
  });
}
