"""Which `with` blocks count for deadlocks. Needs the same node as `test_client`."""

import os
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from unittest.mock import patch

from test_client import PATIENCE, Case, until


class OnlyLockBlocks(Case):
    def test_a_thread_waits_for_a_lock_that_it_has_entered_and_passed_on_but_not_for_a_lock_block(self) -> None:
        with patch.dict(os.environ, LOCKMGR_ONLY_LOCK_BLOCKS="true"):
            client = self.connect()

        def work(passed: ExitStack) -> None:
            with passed:
                until(lambda: self.waiters() == 1)

        with ThreadPoolExecutor(1) as pool, ExitStack() as stack:
            stack.enter_context(client.acquire(self.name))
            worker = pool.submit(work, stack.pop_all())
            client.acquire(self.name, wait=PATIENCE).release()
            worker.result()
        with client.lock(self.name), self.raises("DEADLOCK"):
            client.acquire(self.name, wait=5)
