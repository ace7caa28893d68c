"""Values of files, as bytes and as text, revisions, and time limits."""

from __future__ import annotations

import base64
import codecs
import contextlib
import hashlib
import math
import re
import threading
from typing import Any, Union

from ._errors import error_of
from ._secret import SecretText

Value = Union[str, bytes]

ANY = -1  # any revision of a file
MISSING = 0  # the revision of a file that does not exist

MIN_USER_SECRET = 20  # bytes of the shortest secret that a user can have

_SURROGATE = re.compile(r"[\ud800-\udfff]")  # os.environ has these characters in place of invalid bytes.
_SECRET = re.compile(r"""\s*(?:(?:export[ \t]+)?DOOZER_[A-Z_]+[ \t]*=)?\s*(["']?)(.*?)\1\s*""", re.DOTALL)


def encode(value: Value) -> bytes:
    """Return the bytes of a value. Anything else than text and bytes is a mistake of the caller, such as a variable that is not set."""
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise TypeError(f"a value is str or bytes, not {type(value).__name__}")


def decode(value: bytes) -> str:
    """Return text as people save it: in UTF-8, or in UTF-16 with a byte order mark. The mark is removed, and line ends stay."""
    is_utf16 = value.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) and not value.startswith(codecs.BOM_UTF32_LE)
    return value.decode("utf-16" if is_utf16 else "utf-8-sig")


def secret_in(value: Value) -> str:
    """Return the secret in a variable, or in the text of a secret file. Quotes and DOOZER_USER= around it do not count, as for other programs."""
    if not isinstance(value, (str, bytes, bytearray)):
        raise TypeError(f"a secret is str or bytes, not {type(value).__name__}")

    text = None
    with contextlib.suppress(UnicodeDecodeError):  # The repr of this error has all the bytes.
        text = value if isinstance(value, str) else decode(value)
    if text is None or _SURROGATE.search(text):
        raise UnicodeError("the secret is not valid Unicode: save it as UTF-8")
    found = _SECRET.fullmatch(text.lstrip("\ufeff"))
    return SecretText(found[2] if found else text)


def user_of(secret: str) -> str:
    """Return the SHA-256 of the name in the secret of a user, or "".

    A client cannot tell that name from the beginning of a secret of the cluster that has a colon, so it must not save it as text. Even if
    the beginning is guessed from its hash, MIN_USER_SECRET bytes stay unknown.
    """
    name, _, rest = secret.encode().partition(b":")
    return hashlib.sha256(name).hexdigest() if len(rest) >= MIN_USER_SECRET else ""


def check_rev(rev: int) -> None:
    """Raise an error unless a revision is a whole number."""
    if isinstance(rev, bool) or not isinstance(rev, int):
        raise TypeError(f"a revision is int, not {type(rev).__name__}")


def lifetime_text(ttl: float) -> str:
    """Return the lifetime of a file as a parameter of a request. The node checks its range."""
    if isinstance(ttl, bool) or not isinstance(ttl, (int, float)):
        raise TypeError(f"ttl is a number of seconds, not {type(ttl).__name__}")
    if not 0 < ttl < math.inf:
        raise ValueError(f"ttl is a number of seconds above 0, not {ttl}")
    return f"{ttl:.3f}s"


def wait_limit(timeout: float | None) -> float | None:
    """Return seconds as the module threading takes them: None for no limit."""
    if timeout is not None and math.isnan(timeout):
        raise ValueError("timeout is a number of seconds, not nan")
    return None if timeout is None or timeout > threading.TIMEOUT_MAX else timeout


def condition(rev: int) -> dict[str, str]:
    """Return the headers that let a write succeed only for this revision of the file."""
    if rev == MISSING:
        return {"If-None-Match": "*"}
    return {"If-Match": "*" if rev == ANY else f'"{rev}"'}


def has_wildcard(glob: str) -> bool:
    """Return whether a glob is more than a plain path."""
    return "*" in glob or "?" in glob


def check_glob(glob: str) -> None:
    """Refuse None and "", such as a variable that is not set. A node would take it for all files."""
    if not isinstance(glob, str):
        raise TypeError(f"a glob is str, not {type(glob).__name__}")
    if not glob:
        raise error_of(400, "BAD_PATH", "the glob is empty: all files are '/**'")


def value_in(told: dict[str, Any]) -> bytes:
    """Return the value that a JSON object has as text or in base64."""
    return base64.b64decode(told["base64"]) if "base64" in told else str(told["value"]).encode()
