package lockmgr;

/**
 * {@code runAsLeader}: campaigns, runs the work, resigns, and begins again (S5 of PROTOCOL.md). It
 * belongs to the calling thread.
 */
final class Candidate {
  private final Client client;
  private final WorkLoop loop;
  private final LockRequest campaign;
  private final LockClient.LeaderWork work;
  private final Backoff backoff = new Backoff();

  Candidate(Client client, WorkLoop loop, LockRequest campaign, LockClient.LeaderWork work) {
    this.client = client;
    this.loop = loop;
    this.campaign = campaign.wait == LockRequest.Wait.DEFAULT ? campaign.waitForever() : campaign;
    this.work = Checks.present("the work", work);
  }

  void run() throws InterruptedException {
    while (!loop.hasEnded()) {
      switch (takeTurn()) {
        case Turn.Stopped _ -> {}
        case Turn.Failed failed -> loop.pause(failed.resumesAt() - Clock.now());
        // The program has limited the wait.
        case Turn.Busy busy -> loop.fail(busy.error());
      }
    }
  }

  /** Closing ends a turn by itself: it fails the request, or the lock is lost. */
  private Turn.End takeTurn() throws InterruptedException {
    var turn = new Turn(client, loop, campaign, backoff, work);
    turn.start(Thread.ofPlatform().name("lockmgr-leader"));
    try {
      return Futures.get(turn.end);
    } finally {
      turn.stop();
      Futures.await(turn.end);
    }
  }
}
