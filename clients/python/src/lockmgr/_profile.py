"""Reads a profile: the folder with the endpoints and the credentials of a client (C13).

An error never has the text of a line, which may be a secret.
"""

import os
import re

from ._errors import LockError
from ._text_files import read_text

_OPTIONS = {
    "LOCKMGR_ENDPOINTS": "endpoints",
    "LOCKMGR_CA": "ca_file",
    "LOCKMGR_CERT": "cert_file",
    "LOCKMGR_KEY": "key_file",
    "LOCKMGR_TOKEN_FILE": "token_file",
}
_ASSIGNMENT = re.compile(r'(\w+)=(?:"([^"]*)"|([^"]*?))(?:[ \t]+#.*)?')
_VARIABLE = re.compile(r"\$[A-Z_{(]|[/\\](\$[a-z]|%\w+%([/\\]|$))", re.ASCII)


def read_profile(folder: str | os.PathLike[str]) -> tuple[str, dict[str, str]]:
    """Returns the endpoints, and the absolute path for each option that the profile sets."""
    if not isinstance(folder, str | os.PathLike) or not folder:
        raise LockError("INVALID", f"profile must be the path of a folder, not {folder!r}")
    file = os.path.join(folder, "lockmgr.env")
    try:
        file = os.path.abspath(file)
        text = read_text(file)
    except (OSError, ValueError) as error:
        raise LockError("INVALID", f"cannot read {file} ({error}); name the folder that contains lockmgr.env") from None
    lines = enumerate((line.strip() for line in re.split(r"\r\n?|\n", text)), 1)
    values = dict(_option_in(line, f"{file}, line {number}") for number, line in lines if line and line[0] != "#")
    endpoints = values.pop("endpoints", "")
    if not endpoints:
        raise LockError("INVALID", f"the profile {folder} does not set LOCKMGR_ENDPOINTS")
    return endpoints, {option: os.path.abspath(os.path.join(folder, path)) for option, path in values.items() if path}


def _option_in(line: str, place: str) -> tuple[str, str]:
    parts = _ASSIGNMENT.fullmatch(line)
    if re.match(r"export\s", line):
        problem = "remove export, because no shell reads a profile"
    elif parts is None:
        problem = 'expected NAME=value or NAME="value", or a comment that begins with #'
    elif parts[1] not in _OPTIONS:
        problem = f"a profile can only set {', '.join(_OPTIONS)}"
    elif "\ufffd" in (value := parts[2] or parts[3] or ""):
        problem = "not UTF-8; save the file in that encoding"
    elif re.match(r"[\s'`\u201c\u2018~$%]", value):
        problem = "the value begins with a space, a quote, ~ or a variable; write it plainly and in full"
    elif _VARIABLE.search(value):
        problem = "the value contains a variable; write the path in full, or relative to the profile"
    else:
        return _OPTIONS[parts[1]], value
    raise LockError("INVALID", f"{place}: {problem}")
