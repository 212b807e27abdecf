package lockmgr;

import static org.junit.jupiter.api.Assertions.assertTrue;

import lockmgr.LockException.Code;
import lockmgr.internal.Timing;
import org.junit.jupiter.api.Test;

class HandOverTest extends NodeTestBase {
  private final LockRequest request = LockRequest.of(name);

  @Test
  void ticketWorksOnceWithFutures() throws Exception {
    var ticket = client.acquireDetachedAsync(request, LONG).get();
    assertFails(Code.INVALID, () -> other.campaign(request.ticket(ticket)));
    other.acquireAsync(request.ticket(ticket)).get().close();
    assertFails(Code.NOT_HELD, () -> other.tryAcquire(request.ticket(ticket)));
    other.releaseTicketAsync(client.acquireDetached(request, LONG)).get();
    assertTrue(other.tryAcquire(name).isPresent());
  }

  @Test
  void missingTicketIsInvalid() {
    assertFails(Code.INVALID, () -> request.ticket(null));
    assertFails(Code.INVALID, () -> client.releaseTicket(null));
  }

  @Test
  void ticketThatArrivesTooLateLeavesNoLock() throws Exception {
    var keeper = ((Entry) client.acquire(name + "/other")).keeper;
    var acquisition = new Acquisition(keeper, request, new Ancestry(false));
    var detachment = new Detachment(keeper, acquisition, 3_600_000, Timing.NONE);
    keeper.submit(acquisition::start);
    detachment.ticket.get();
    detachment.abandon();
    untilLockHas(0, 0);
  }
}
