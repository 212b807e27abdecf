"""Notices the normal end of a process, after the last code of the program that may need a lock.

Forked workers leave by `os._exit`, which runs no exit handler. Their keepers would pass to process 1, which may never
reap them. So this module uses the hooks of `multiprocessing` and Celery, but imports neither.
"""

import atexit
import sys
import threading
from collections.abc import Callable
from typing import Any


class Exit:
    def __init__(self, close: Callable[[], None]) -> None:
        self._close = close
        self._finalizer: Any = None
        atexit.register(_AfterHandlers(close).begin)

    def watch_worker(self) -> None:
        """May be repeated."""
        if signal := getattr(sys.modules.get("celery.signals"), "worker_process_shutdown", None):
            signal.disconnect(dispatch_uid=__name__)  # The receivers of the program shall come first.
            signal.connect(lambda **_: self._close(), weak=False, dispatch_uid=__name__)
        util: Any = sys.modules.get("multiprocessing.util")
        if hasattr(util, "Finalize") and not self._finalizer:
            self._add_finalizer()
            util.register_after_fork(self, Exit._add_finalizer)  # A new worker drops all finalizers.

    def _add_finalizer(self) -> None:
        finalize = sys.modules["multiprocessing.util"].Finalize
        self._finalizer = finalize(None, self._end_worker, exitpriority=-sys.maxsize)

    def _end_worker(self) -> None:
        library = sys.modules["multiprocessing"]
        if library.parent_process() and library.get_start_method(allow_none=True) in ("fork", "forkserver"):
            if _working_threads():  # The worker waits for its threads after its finalizers.
                threading.Thread(target=self._close_after_threads, daemon=False).start()
            else:
                self._close()

    def _close_after_threads(self) -> None:
        while threads := _working_threads():
            threads[0].join()
        self._close()


def _working_threads() -> list[threading.Thread]:
    ending = threading.current_thread(), threading.main_thread()
    return [thread for thread in threading.enumerate() if not (thread.daemon or thread in ending) and thread.is_alive()]


class _AfterHandlers:
    """Closes after the last exit handler, because handlers from before the import may still need locks.

    `atexit` calls the newest handler first, and drops all handlers when it has called them.
    """

    def __init__(self, close: Callable[[], None]) -> None:
        self._close, self._has_begun = close, False

    def begin(self) -> None:
        self._has_begun = True

    def __del__(self) -> None:
        if self._has_begun:
            self._close()
