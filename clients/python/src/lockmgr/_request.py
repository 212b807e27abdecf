"""A request for locks in the program, which waits for the keeper."""

import math
from collections.abc import Awaitable, Callable
from typing import Any, Self

from ._blocks import Place, nest, place_in_task, place_within
from ._clock import now
from ._django import await_transactions, collect_transactions, open_transactions, refuse_block_in
from ._errors import DeadlockError, LockError
from ._link import Call, Entry, Link, Party, Transaction
from ._lock import BaseLock
from ._observer import Report
from ._options import LockOptions, Names, Settings, bool_in, longest_hold_in, request_in, require, seconds_in, text_in
from ._stage import Stage

_FIXED_TERMS = {
    "lock_delay": "lock_delay_ms",
    "hold_at_least": "hold_at_least_ms",
    "hold_at_most": "hold_at_most",
    "metadata": "metadata",
}
"""The options that an entry cannot change (N4), and their fields."""
_NOT_REENTRANT = "; a lock is not reentrant by itself: pass it as `within`, or give other work its `context`"
_NESTED_BY_TASK = (
    ". The request counts as inside a block that is open in its thread or task. A queue, a pool, a callback or a "
    "suspended generator can run one job in the thread of another. Give an unrelated request its own `context`, and "
    "one that belongs to the block `within=lock`"
)


class Request:
    """`with` undoes the request on any exception, such as KeyboardInterrupt or CancelledError."""

    _new_call: type[Call] = Call
    _has_hold = True
    _report: Report | None = None

    def __init__(
        self,
        settings: Settings,
        link: Callable[[], Link],
        names: Names,
        wait: float | None,
        options: LockOptions,
        *,
        is_block: bool = False,
        is_election: bool = False,
        record_result: bool = False,
    ) -> None:
        self._settings, self._is_block = settings, is_block
        self._records_result = bool_in("record_result", record_result)
        self._named = text_in("context", options["context"], 0, 128) if "context" in options else None
        self._within = _entry_in(options.get("within"), settings)
        self._place = self._find_place()
        self._fields = request_in(names, options, self._place.party.context)
        self._times = {"hold_at_most": longest_hold_in(options)}
        if is_election:
            self._fields["election"] = True
        if wait is None:  # A replica that waited for the end of a minimum hold would run the same job again.
            wait = 0 if self._fields["hold_at_least_ms"] else math.inf
        self._wait = None if wait == math.inf else seconds_in("wait", wait)
        self._wait_end = now() + wait
        self._cancel = options.get("cancel")
        is_reentrant = options.get("reentrant", self._within is not None or settings.reentrant)
        self._may_enter = bool_in("reentrant", is_reentrant) and not is_election
        if "ticket" in options:
            self._wait, self._wait_end, self._may_enter = 0, now(), False
        self._protects_database = bool_in("protects_database", options.get("protects_database", True))
        self._options, self._link = options, link
        self._entry: Entry | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error_type: type[BaseException] | None, error: BaseException | None, _: object) -> None:
        if error_type and self._entry:
            self._entry.end()
        if error is not None and self._report:
            self._report.fail(error)

    def wait(self, until: Callable[[Stage], object] = Stage.wait) -> Entry:
        """`until` waits for the response, and may end the request with an exception."""
        if entry := self._begin(open_transactions()):
            return entry
        while True:
            entry = self._send()
            while self._cancel and not entry.call.granted.message:
                if self._cancel.is_set():
                    raise LockError("ABORTED", f"the request for {self._fields['demands'][0]['lock']!r} was cancelled")
                entry.call.granted.wait(0.05)  # An Event has no callbacks.
            until(entry.call.granted)
            if self._accept(entry):
                return self._note_grant(entry)

    async def wait_async(self, until: Callable[[Stage], Awaitable[object]] = Stage.wait_async) -> Entry:
        require(self._cancel is None, "an async call has no option cancel; cancel the task instead")
        transactions: set[Transaction] = set()
        if (collected := collect_transactions(transactions)) and self._is_block and self._protects_database:
            await await_transactions(collected, self._fields["demands"][0]["lock"], self._wait_end)
            self._shorten_wait()
        if entry := self._begin(transactions):
            return entry
        while True:
            entry = self._send()
            await until(entry.call.granted)
            if self._accept(entry):
                return self._note_grant(entry)

    def _begin(self, transactions: set[Transaction]) -> Entry | None:
        """Returns None if the request must be sent."""
        self._transactions = transactions
        entry = self._enter()
        if transactions and self._is_block and self._protects_database:
            others = entry.call.entries - {entry} if entry else ()
            refuse_block_in(transactions, self._fields["demands"][0]["lock"], others)
        return entry

    def _new_entry(self, call: Call, party: Party) -> Entry:
        entry = Entry(call, party, self._place.outer)
        entry.transactions, entry.wait_end = self._transactions, self._wait_end
        entry.protects_database = self._protects_database
        entry.needs_transaction_check = self._protects_database and not self._is_block
        return entry

    def _find_place(self) -> Place:
        if self._within is None:
            return place_in_task(self._named, is_block=self._is_block)
        return place_within(self._within, self._named, is_block=self._is_block)

    def _enter(self) -> Entry | None:
        """Enters an enclosing grant that covers the request (N1)."""
        while self._may_enter and (outer := next(filter(self._is_covered_by, self._place.enterable), None)):
            call, lock, terms = outer.call, BaseLock(outer), self._fields | self._times
            changed = [
                option
                for option, key in _FIXED_TERMS.items()
                if option in self._options and terms[key] != call.terms[key]
            ]
            if self._records_result and not call.terms["record_result"]:
                changed.append("record_result")
            require(not changed, f"a re-entrant request cannot change {', '.join(changed)} of the held {lock.name!r}")
            if lock.lost:
                self._link()  # Raises CLOSED.
                lock.raise_if_lost()
            self._entry = self._new_entry(call, self._place.enterable[outer])
            # Before the check. So a thread that ends the outer entry either sees this one, or is seen here.
            call.entries.add(self._entry)
            if outer.is_open:
                return self._entry
            self._entry.end()
            self._place = self._find_place()
        return None

    def _is_covered_by(self, outer: Entry) -> bool:
        return outer.call.link.settings is self._settings and all(
            any(_covers(held, wanted) for held in outer.call.terms["demands"]) for wanted in self._fields["demands"]
        )

    def _send(self) -> Entry:
        if self._settings.observations and self._report is None:
            self._report = Report(self._settings.observations, self._fields["demands"])
        call, place = self._new_call(self._link()), self._place
        call.report = self._report
        parties = nest(call, place)
        request = {**self._fields, "context": call.context}
        if parties and "ticket" not in request:
            request["within"] = {"parties": parties}
        call.terms = self._fields | self._times | {"record_result": self._records_result}
        self._entry = self._new_entry(call, place.party)
        self._entry.records_result = self._records_result
        call.entries.add(self._entry)
        call.link.start(call, type="acquire", request=request, wait=self._wait, **self._times)
        return self._entry

    def _note_grant(self, entry: Entry) -> Entry:
        call = entry.call
        if self._place.holdings and self._has_hold:
            self._place.holdings.add(call)
        if self._report:
            self._report.grant(has_hold=self._has_hold)
            if self._has_hold and (call.endings or call.link._error) and not entry.remaining:
                call.report_end()  # It was lost before there was a hold to report.
        return entry

    def _await_grant(self, call: Call) -> None:
        try:
            call.result()
        except DeadlockError as error:
            if self._within is not None:
                raise
            advice = _NOT_REENTRANT if len(error.details["cycle"]) == 1 else ""
            advice += _NESTED_BY_TASK if self._place.outer and self._named is None else ""
            raise LockError("DEADLOCK", error.message + advice, error.details) from None

    def _accept(self, entry: Entry) -> bool:
        """Prepares a retry if the lease was lost before the program saw the grant, for example while it was stopped."""
        self._await_grant(entry.call)
        call, lock = entry.call, BaseLock(entry)
        # Before the check, because another thread may close the client directly after it. A block has its own check.
        call.is_seen = not self._is_block
        if (reason := lock.loss_reason) is None or call.is_overdue:
            return True
        call.is_seen = False
        if reason == "forced":
            lock.raise_if_lost()
        call.report = None  # Its end is not that of the next attempt.
        call.end()
        self._shorten_wait()
        return False

    def _shorten_wait(self) -> None:
        if self._wait:
            self._wait = max(self._wait_end - now(), 0.001)


class _TicketCall(Call):
    """Either the program gets the ticket, or closing undoes the call (H2). The first ending decides."""

    def is_seen_at_close(self) -> bool:
        self.lose("closed")
        return self.endings[0] == "released" and self.is_seen


class DetachedRequest(Request):
    """The result of its call is a ticket."""

    _new_call = _TicketCall
    _has_hold = False

    def __init__(
        self,
        settings: Settings,
        link: Callable[[], Link],
        names: Names,
        ttl: float,
        wait: float | None,
        options: LockOptions,
    ) -> None:
        for option in ("lock_delay", "hold_at_least", "hold_at_most", "ticket"):
            require(option not in options, f"a detached acquire has no {option}; set it in the request that takes over")
        super().__init__(settings, link, names, wait, options)
        self._times["detach_ms"], self._may_enter = math.ceil(1000 * seconds_in("ttl", ttl, 1)), False

    def _accept(self, entry: Entry) -> bool:
        call = entry.call
        self._await_grant(call)
        call.is_seen = True
        call.endings.append("released")
        if call.endings[0] == "closed":
            call.is_seen = False
            raise LockError("CLOSED", "the client is closed")
        call.end()
        return True


def _entry_in(within: object, client: Settings) -> Entry | None:
    if within is None:
        return None
    if not isinstance(within, BaseLock):
        remedy = "such as the `lock` of `with client.lock(…) as lock`"
        raise LockError("INVALID", f"within must be a lock of lockmgr, {remedy}, not {type(within).__name__}")
    is_ours = within._call.link.settings is client
    require(is_ours, f"within must be a lock of this client, but {within.name!r} belongs to another client")
    return within._entry


def _covers(held: dict[str, Any], wanted: dict[str, Any]) -> bool:
    if held["lock"] != wanted["lock"] or held.get("limit") != wanted.get("limit"):
        return False
    return held["mode"] in (wanted["mode"], "MODE_EXCLUSIVE") and bool(
        held.get("permits", 1) >= wanted.get("permits", 1)
    )
