"""The timers of docs/internals/PROTOCOL.md, in seconds. The keeper's comments cite the rules of that page, as in C4."""

import random

TRANSPORT_LIMIT = 30
WAIT_MARGIN = 0.25
MOVE_PAUSE = 60
CLOSING = 3
NOTICE = 0.5
SILENCE_LIMIT_MIN = 1.0
# Throughput limits the number of active clients. There can be thousands of others, so those are more patient.
ACTIVE_FACTOR = 4
INACTIVE_FACTOR = 40
ACTIVE_SPAN = 2
RESPONSE_TIME_FADING = 3 / 4


class Timers:
    def __init__(self, ttl: float) -> None:
        self.ttl = ttl
        self.patience = min(max(ttl / 6, 0.3), 3)
        self.long_gap = min(3 * self.patience, 5)

    def renewal_interval(self) -> float:
        return min(self.ttl / 3, 5) * random.uniform(0.9, 1)

    def renewal_overdue(self, response_time: float) -> float:
        return max(self.patience, min(self.ttl / 4, 3), min(1.5 * response_time, self.ttl / 3))

    def gap(self, attempts: int) -> float:
        return _back_off(self.ttl / 20, attempts, self.patience)

    def retry_pause(self, failures: int) -> float:
        return _back_off(0.05, failures, min(self.ttl / 10, 2))

    def comparison_delay(self, response_time: float) -> float:
        return random.uniform(0, min(4 * response_time, self.renewal_interval()))

    def move_delay(self) -> float:
        return random.uniform(0, min(self.ttl / 3, 1))


def _back_off(start: float, doublings: int, limit: float) -> float:
    return min(start * 2.0 ** min(doublings, 10), limit) * random.uniform(0.5, 1)
