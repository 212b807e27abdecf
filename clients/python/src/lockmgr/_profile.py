"""Reads a profile: the folder with the endpoints and the credentials of a client (C13).

An error never has the text of a line, which may be a secret.
"""

import os
import re

from ._errors import LockError
from ._text_files import read_as_utf8

_OPTIONS = {
    "LOCKMGR_ENDPOINTS": "endpoints",
    "LOCKMGR_CA": "ca_file",
    "LOCKMGR_CERT": "cert_file",
    "LOCKMGR_KEY": "key_file",
    "LOCKMGR_TOKEN_FILE": "token_file",
}
_IN_QUOTES = r"""(?:"([^"]*)"|'([^']*)'|\u201c(.*?)\u201d|\u2018(.*?)\u2019)"""
_NOT_UTF8 = "not UTF-8; save the file in that encoding"


def read_profile(folder: str | os.PathLike[str]) -> tuple[str, dict[str, str]]:
    """Returns the endpoints, and the absolute path for each option that the profile sets."""
    if not isinstance(folder, str | os.PathLike) or not folder:
        raise LockError("INVALID", f"profile must be the path of a folder, not {folder!r}")
    file = os.path.join(folder, "lockmgr.env")
    try:
        file = os.path.abspath(file)
        text = read_as_utf8(file).decode(errors="replace")
    except (OSError, ValueError) as error:
        raise LockError("INVALID", f"cannot read {file} ({error}); name the folder that contains lockmgr.env") from None
    values: dict[str, tuple[str, str]] = {}
    for number, line in enumerate(re.split(r"\r*\n|\r", text), 1):
        if not re.match(r"\s*([#;]|$)", line):
            place = f"{file}, line {number}"
            name, value = _assignment_in(line.strip(), place)
            values[_OPTIONS[name]] = value, f"{place}: {name}"
    endpoints, _ = values.pop("endpoints", ("", ""))
    paths = {option: _path_in(value, place) for option, (value, place) in values.items()}
    if not endpoints:
        raise LockError("INVALID", f"the profile {folder} does not set LOCKMGR_ENDPOINTS")
    return endpoints, {option: os.path.abspath(os.path.join(folder, path)) for option, path in paths.items() if path}


def _assignment_in(line: str, place: str) -> tuple[str, str]:
    if "\0" in line:
        raise LockError("INVALID", f"{place}: {_NOT_UTF8}")
    parts = re.fullmatch(r"(?:export\s+)?([A-Za-z_][A-Za-z_0-9]*)\s*=(.*)", line)
    if parts is None:
        raise LockError("INVALID", f"{place}: expected NAME=value, or a comment that begins with #")
    name, value = parts[1], re.sub(r"\s#.*", "", parts[2]).strip()
    if quoted := re.fullmatch(rf"\s*{_IN_QUOTES}(?:\s+#.*)?", parts[2]):
        value = "".join(quoted.groups("")).strip()
    elif re.search(r"""^["'\u201c\u2018]|\\$""", value):
        raise LockError("INVALID", f"{place}: {name}: write the value and its quotes on one line")
    if "\ufffd" in value:
        raise LockError("INVALID", f"{place}: {_NOT_UTF8}")
    if name not in _OPTIONS:
        raise LockError("INVALID", f"{place}: {name}: a profile can only set {', '.join(_OPTIONS)}")
    return name, value


def _path_in(text: str, place: str) -> str:
    """Understands or refuses a path that was written for a shell."""
    quoted = re.fullmatch(_IN_QUOTES, text)
    path = "".join(quoted.groups("")).strip() if quoted else text
    if re.search(r"""^["'`\u201c\u201d\u2018\u2019]|^[^"'\u201c\u2018]*["'\u201d\u2019]$""", path):
        problem = "has a quote that does not enclose the path; write it without quotes"
    elif not quoted and re.search(r"\s#(\s|$)", path):
        problem = "contains a comment; put the comment on its own line"
    elif re.search(r"(^|[/\\])\$[A-Za-z_]|\$[{(]|^%\w+%", path, re.ASCII):
        problem = "contains a variable that no shell has replaced; write the full path"
    elif re.match(r"~[^/\\]", path):
        problem = "begins with the home directory of another user; write the full path"
    elif not path.startswith("~"):
        return path
    elif home := os.environ.get("HOME") or os.environ.get("USERPROFILE"):
        return home + path[1:]
    else:
        problem = "begins with ~, but HOME is not set; write the full path"
    raise LockError("INVALID", f"{place}: {text!r} {problem}")
