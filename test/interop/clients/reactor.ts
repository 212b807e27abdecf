// Compiles and runs the example for Reactor in examples/java-patterns, and checks what the page says about the other forms.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { blocksOf, isShown, printsOf } from "../../docs/page.ts";
import { cachedFolder } from "../../support/cache.ts";
import { temporaryDirectory } from "../../support/nodes/node-process.ts";
import { patienceMs } from "../../support/patience.ts";
import { root, run } from "../../support/run.ts";
import { clientClasspath, usesReactor } from "./java.ts";
import { coordinatesOf, downloadLibraries, javac, pomOf, quickStart } from "./java-build.ts";

const artifact = "io.projectreactor:reactor-core:3.9.1";

const patience = `java.time.Duration.ofMillis(${patienceMs})`;

/** The default times are too short for a busy machine. */
const connectTo = (endpoint: string): string =>
  `LockClient.builder("${endpoint}").ttl(${patience}).connectTimeout(${patience}).connect()`;

const programWith = (endpoint: string): string => `
  import java.time.Duration;
  import java.util.concurrent.*;
  import lockmgr.*;
  import reactor.core.publisher.*;

  public class Check {
    static final LockRequest REQUEST = LockRequest.of("reactor").waitAtMost(${patience});

    public static void main(String[] args) throws Exception {
      Reactive.main(args);
      try (var client = ${connectTo(endpoint)}) {
        var seen = Reactive.locked(client, REQUEST, lock -> Mono.deferContextual(it -> Mono.just(it.get("key"))));
        assert seen.contextWrite(it -> it.put("key", 7)).block().equals(7) : "the work lacks the context";
        cancelWait(client);
        cancelWork(client);
        enterByThread(client);
        refuse(client, Mono.just(1));
        refuse(client, Flux.just(1).publish());
        dropGrant(client); // Leaves the lock held.
      }
    }

    static void refuse(LockClient client, Object work) throws Exception {
      try {
        client.callWithLock(REQUEST, lock -> work);
        assert false : "callWithLock has returned " + work;
      } catch (LockException error) {
        assert error.code() == LockException.Code.INVALID : error;
      }
    }

    static void cancelWait(LockClient client) throws Exception {
      var work = new CompletableFuture<Boolean>();
      try (var other = client.acquire(REQUEST)) {
        var waiting = Reactive.locked(client, REQUEST, lock -> Mono.just(work.complete(true))).subscribe();
        while (client.check("reactor").queueLength() == 0) Thread.sleep(10);
        waiting.dispose();
      }
      client.acquire(REQUEST).close();
      assert !work.isDone() : "the work has run after its wait was cancelled";
    }

    static void cancelWork(LockClient client) throws Exception {
      var begun = new CompletableFuture<HeldLock>();
      var work = new CompletableFuture<String>();
      var running = Reactive.locked(client, REQUEST,
          lock -> Mono.fromFuture(work).doOnRequest(count -> begun.complete(lock))).subscribe();
      var lock = begun.get();
      running.dispose();
      assert client.verify("reactor", lock.token()).current() : "the lock has ended before the work";
      assert work.complete("done") : "the work was cancelled";
      client.acquire(REQUEST).close();
    }

    static void enterByThread(LockClient client) {
      var again = REQUEST.reentrant(true).waitAtMost(Duration.ofMillis(100));
      var code = Reactive.locked(client, REQUEST, outer -> Mono.delay(Duration.ofMillis(1))
          .then(Reactive.locked(client, again, inner -> Mono.just("entered")))
          .onErrorResume(LockException.class, error -> Mono.just(error.code().name()))).block();
      assert code.equals("WAIT_TIMEOUT") : code;
    }

    /** A future runs its latest dependent first. So the cancellation comes after the grant, but before Reactor. */
    static void dropGrant(LockClient client) throws Exception {
      var other = client.acquire(REQUEST);
      var request = client.acquireAsync(REQUEST);
      var chain = Mono.usingWhen(
          Mono.fromFuture(request), lock -> Mono.never(), lock -> Mono.fromFuture(lock.releaseAsync())).subscribe();
      var cancelled = request.thenRun(chain::dispose);
      other.close();
      cancelled.get();
      assert client.verify("reactor", request.get().token()).current() : "usingWhen has released the lock";
    }
  }`;

async function runExample(endpoint: string): Promise<void> {
  const blocks = blocksOf(readFileSync(join(root, "examples/java-patterns/README.md"), "utf8"));
  const { text } = blocks.find(usesReactor) ?? assert.fail("no Reactor is shown");
  const example = text.replace('LockClient.connect("localhost:9090")', connectTo(endpoint));
  assert.notEqual(example, text, "the example connects in another way");
  const cwd = temporaryDirectory();
  const [exampleFile, checkFile] = [join(cwd, "Reactive.java"), join(cwd, "Check.java")];
  writeFileSync(exampleFile, example);
  writeFileSync(checkFile, programWith(endpoint));
  const libraries = cachedFolder("reactor", artifact);
  const dependencies = `<dependencies><dependency>${coordinatesOf(artifact)}</dependency></dependencies>`;
  await downloadLibraries(libraries, pomOf("reactor", dependencies));
  const classpath = [cwd, clientClasspath(), join(libraries, "*")].join(delimiter);
  await javac(classpath, cwd, [exampleFile, checkFile]);
  const { code, output, stdout } = await run("java", [...quickStart, "-ea:Check", "-cp", classpath, "Check"]);
  assert.equal(code, 0, output);
  assert.ok(isShown(stdout, printsOf(text)), `expected\n${printsOf(text)}\nprinted\n${stdout}`);
}

export const reactorChecks = {
  "the Reactor example of examples/java-patterns does what it says, and a cancellation leaves no lock held": runExample,
};
