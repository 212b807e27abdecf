"""An observer that records two histograms with OpenTelemetry.

It takes the program's own meter, so this package needs nothing of OpenTelemetry, not even its types.
"""

from collections.abc import Callable, Sequence
from typing import Protocol

from ._observer import Observation, Observer
from ._options import require

__all__ = ["Histogram", "Meter", "opentelemetry_observer"]

_BUCKETS = (0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60, 300, 900, 3600)


class Histogram(Protocol):
    """The part of OpenTelemetry's `Histogram` that the observer uses."""

    def record(self, amount: float, attributes: dict[str, str], /) -> None: ...


class Meter(Protocol):
    """The part of OpenTelemetry's `Meter` that the observer uses. Version 1.30 is the first that has it."""

    def create_histogram(
        self, name: str, *, unit: str, description: str, explicit_bucket_boundaries_advisory: Sequence[float]
    ) -> Histogram: ...


def opentelemetry_observer(meter: Meter, group: Callable[[str], str] | None = None) -> Observer:
    """Returns a value for the option `observer`.

    It records `lockmgr.client.wait.duration` by group and outcome, and `lockmgr.client.hold.duration` by group and
    ending. `group` returns that label for the name of a lock, or for the first of several. It must return a fixed
    set of values. Without it, the group is `all`.
    """
    require(group is None or callable(group), f"group must be a function, not {type(group).__name__}")

    def histogram(name: str, description: str) -> Histogram:
        return meter.create_histogram(
            name, unit="s", description=description, explicit_bucket_boundaries_advisory=list(_BUCKETS)
        )

    waits = histogram("lockmgr.client.wait.duration", "The time from a request for a lock to its outcome.")
    holds = histogram("lockmgr.client.hold.duration", "The time from the grant of a lock to its release or loss.")

    def observe(event: Observation) -> None:
        label = "all" if group is None else group(event.names[0])
        if event.kind == "request":
            waits.record(event.duration, {"group": label, "outcome": event.outcome})
        else:
            holds.record(event.duration, {"group": label, "ending": event.ending})

    return observe
