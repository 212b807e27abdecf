"""The deadlines of a client's locks, in memory that the keeper writes and the program reads.

Messages would not do: after a long C call, the program continues before its threads have read them.
"""

import mmap
import os
from typing import Literal, get_args

from ._errors import LossReason

SLOTS = 1 << 16
Cause = LossReason | Literal["hold_at_most", "rejected"]
"""The program sees the end of the longest hold as the reason `expired`, and rejected credentials (L9) as
`unreachable`, each with a message of its own."""
_REASONS: tuple[Cause, ...] = (*get_args(LossReason), "hold_at_most", "rejected")


def reason_of(cause: Cause) -> LossReason:
    if cause == "hold_at_most":
        return "expired"
    return "unreachable" if cause == "rejected" else cause


class Deadlines:
    """For each lock, when it is lost (by `_clock.now`) and why. Both share one word, so they change together."""

    def __init__(self, descriptor: int) -> None:
        os.ftruncate(descriptor, 8 * SLOTS)
        self._words = memoryview(mmap.mmap(descriptor, 8 * SLOTS)).cast("Q")

    def write(self, slot: int, deadline: float, reason: Cause) -> None:
        self._words[slot] = int(deadline * 1000) * len(_REASONS) + _REASONS.index(reason)

    def read(self, slot: int) -> tuple[float, Cause]:
        deadline_ms, reason = divmod(self._words[slot], len(_REASONS))
        return deadline_ms / 1000, _REASONS[reason]
