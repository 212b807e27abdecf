"""Reads the files that users write. Windows begins them with a byte order mark, and its PowerShell writes UTF-16."""

import codecs
from pathlib import Path


def read_as_utf8(path: str) -> bytes:
    content = Path(path).read_bytes()
    if is_utf16(content):
        content = content.decode("utf-16", "replace").encode()
    return content.replace(codecs.BOM_UTF8, b"")  # Concatenated files have marks in the middle, too.


def is_utf16(content: bytes) -> bool:
    return content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
