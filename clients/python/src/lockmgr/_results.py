"""How the work under a lock has ended, as its release tells the history (G7)."""

WorkResult = dict[str, object] | None
"""The fields of a RunResult. None is unknown, so nothing is recorded."""

RETURNED: WorkResult = {"returned": True}
_TYPE_BYTES_MAX = 128


def raised(kind: type) -> WorkResult:
    """Takes only the name of the class, because all else in an error may be a secret."""
    return {"error_type": kind.__name__.encode()[:_TYPE_BYTES_MAX].decode(errors="ignore") or "BaseException"}


def combined(first: WorkResult, second: WorkResult) -> WorkResult:
    """The result of two parts of some work. The first failure counts, and an unknown part is no success."""
    return first if (first and first is not RETURNED) or second is RETURNED else second
