"""Prints, as JSON, what a test double or a value of each public name of the Python client must have."""

import dataclasses
import inspect
import json
import typing

import lockmgr


def required(exported: typing.Any) -> list[str]:
    members = {*getattr(exported, "__abstractmethods__", ()), *getattr(exported, "__required_keys__", ())}
    if dataclasses.is_dataclass(exported) and isinstance(exported, type):
        members |= {name for name, each in inspect.signature(exported).parameters.items() if each.default is each.empty}
    if typing.Protocol in getattr(exported, "__bases__", ()):
        members |= {name for name in [*dir(exported), *typing.get_type_hints(exported)] if not name.startswith("_")}
    return sorted(members)


print(json.dumps({name: required(getattr(lockmgr, name)) for name in lockmgr.__all__}))
