"""A request for locks in the program, which waits for the keeper."""

from collections.abc import Callable
from typing import Self

from ._blocks import place_request
from ._clock import now
from ._errors import LockError
from ._link import Call
from ._lock import BaseLock
from ._options import LockOptions, Names, longest_hold_in, request_in, require, seconds_in


class Request:
    """`with` undoes the request on any exception, such as KeyboardInterrupt or CancelledError."""

    def __init__(
        self,
        client: int,
        new_call: Callable[[], Call],
        names: Names,
        wait: float | None,
        options: LockOptions,
        *,
        is_block: bool = False,
        is_election: bool = False,
    ) -> None:
        self._party, within = place_request(client, options.get("context"), is_block=is_block)
        self._fields = request_in(names, options, self._party.context)
        if within:
            self._fields["within"] = {"parties": within}
        self._hold_at_most = longest_hold_in(options)
        if is_election:
            self._fields["election"] = True
        self._wait = None if wait is None else seconds_in("wait", wait)
        self._wait_end = now() + (wait or 0)
        self._cancel = options.get("cancel")
        self._new_call = new_call
        self._call = new_call()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, *_: object) -> None:
        if error_type:
            self._call.end()

    def wait(self) -> Call:
        """Returns the call that has the grant."""
        while True:
            self._send()
            while self._cancel and not self._call.granted.message:
                if self._cancel.is_set():
                    raise LockError("ABORTED", f"the request for {self._fields['demands'][0]['lock']!r} was cancelled")
                self._call.granted.wait(0.05)  # An Event has no callbacks.
            if self._accept():
                return self._call

    async def wait_async(self) -> Call:
        require(self._cancel is None, "an async call has no option cancel; cancel the task instead")
        while True:
            self._send()
            await self._call.granted.wait_async()
            if self._accept():
                return self._call

    def _send(self) -> None:
        self._call.link.start(
            self._call, type="acquire", request=self._fields, wait=self._wait, hold_at_most=self._hold_at_most
        )

    def _accept(self) -> bool:
        """Prepares a retry if the lease was lost before the program saw the grant, for example while it was stopped."""
        self._call.party = self._party
        lock = BaseLock(self._call)
        # Before the check, because another thread may close the client directly after it. A block has its own check.
        self._call.is_seen = not self._party.is_block
        if (reason := lock.loss_reason) is None or self._call.is_overdue:
            return True
        self._call.is_seen = False
        if reason == "forced":
            lock.raise_if_lost()
        self._call.end()
        self._call = self._new_call()
        if self._wait:
            self._wait = max(self._wait_end - now(), 0.001)
        return False
