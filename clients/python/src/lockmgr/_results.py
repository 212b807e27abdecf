"""How the work under a lock has ended, as its release tells the history (G7)."""

WorkResult = dict[str, object] | None
"""The fields of a RunResult. None is unknown, so nothing is recorded."""

RETURNED: WorkResult = {"returned": True}
_SUCCESSES: tuple[WorkResult, ...] = (RETURNED, {"exit_code": 0})
_TYPE_BYTES_MAX = 128
_EXIT_CODE_MAX = 255


def raised(kind: type) -> WorkResult:
    """Takes only the name of the class, because all else in an error may be a secret."""
    return {"error_type": kind.__name__.encode()[:_TYPE_BYTES_MAX].decode(errors="ignore") or "BaseException"}


def ended_by(kind: type, error: object) -> WorkResult:
    """The result of a block that an exception has ended. The service would reject a release with any other code."""
    if isinstance(error, SystemExit):
        code = 0 if error.code is None else error.code
        if isinstance(code, int) and 0 <= code <= _EXIT_CODE_MAX:
            return {"exit_code": int(code)}  # Not True, nor a member of an enum.
    return raised(kind)


def is_success(result: WorkResult) -> bool:
    return result in _SUCCESSES


def combined(first: WorkResult, second: WorkResult) -> WorkResult:
    """The result of two parts of some work. The first failure counts, and an unknown part is no success."""
    return first if (first and not is_success(first)) or is_success(second) else second
