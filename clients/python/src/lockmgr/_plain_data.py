"""Whether the value of a function is plain data, which cannot hide work that has yet to run (G7).

An object with a method may be a lazy query or a Deferred, and nothing tells these from a row of an ORM. The check runs
no code of the value.
"""

import gc
from collections import Counter, OrderedDict, defaultdict, deque, namedtuple
from collections.abc import Iterable
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import PurePath
from types import MemberDescriptorType
from typing import Any
from uuid import UUID

_SCALARS = {type(None), bool, int, float, complex, str, bytes, bytearray, range, Decimal, UUID}
_TIMES = {date, datetime, time, timedelta}
_COLLECTIONS = {list, tuple, set, frozenset, deque, type({}.keys()), type({}.values()), type({}.items())}
_DICTIONARIES = {dict, OrderedDict, defaultdict, Counter}
_FIELD_READERS = {MemberDescriptorType, type(vars(namedtuple("Row", "cell"))["cell"])}
_PROTOCOLS = {f"__{name}__" for name in "call await iter next aiter anext enter aenter getattr getitem".split()}
"""The special methods with which Python lets an object do work later."""


def opaque_type_in(values: Iterable[object], work: Iterable[object]) -> type | None:
    """The type of the first part of the values that is neither plain data nor in `work`."""
    seen, left = {id(part): part for part in work}, list[Any](values)
    is_record: dict[type, bool] = {}
    while left:
        part = left.pop()
        kind = type(part)  # `isinstance` would read `__class__`, which evaluates a lazy proxy.
        if kind in _SCALARS or kind in _TIMES or id(part) in seen or issubclass(kind, Enum | PurePath):
            continue
        seen[id(part)] = part
        if kind in _COLLECTIONS:
            left.extend(part)
        elif kind in _DICTIONARIES:
            left.extend(dict.keys(part))
            left.extend(dict.values(part))
        elif is_record.get(kind) or is_record.setdefault(kind, _is_record(kind)):
            left.extend(field for field in gc.get_referents(part) if field is not kind)
        else:
            return kind
    return None


def _is_record(kind: type) -> bool:
    """A dataclass or a named tuple without methods."""
    bases = [base for base in reversed(kind.__mro__) if base not in (object, tuple)]
    members = {name: member for base in bases for name, member in vars(base).copy().items()}
    fields = members.get("_fields" if issubclass(kind, tuple) else "__dataclass_fields__")
    return isinstance(fields, tuple | dict) and all(
        not _is_code(member) if name in fields else name.startswith("_") and name not in _PROTOCOLS
        for name, member in members.items()
    )


def _is_code(member: object) -> bool:
    """A class can have a method or a property under the name of a field."""
    return type(member) not in _FIELD_READERS and (callable(member) or hasattr(type(member), "__get__"))
