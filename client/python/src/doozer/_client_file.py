"""The client file, which has the addresses of a cluster, its CA and a secret. doc/security.md describes the format."""

from __future__ import annotations

import contextlib
import os
import re
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple, Protocol

from ._secret import SecretBytes, SecretText
from ._tls import trusting
from ._values import decode

MAX_BYTES = 16 << 20

_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----")
# Matches the content of a client file, which CI variables often hold in place of a path: several lines, a file on one line or in base64, or
# a generated secret.
_CONTENT = re.compile(r"\S\s*[\r\n]\s*\S|-----BEGIN|(secret|SECRET)\w* *=|^[A-Za-z0-9+][A-Za-z0-9+/=]{63,}\s*$|^([^/:]+:)?[A-Z2-7]{26,}\s*$")
_QUOTED = re.compile(r"""^(["'])(.*)\1$""")


class Content(NamedTuple):
    """The parsed content of a client file."""

    urls: list[str]
    secrets: list[str]  # empty if the cluster needs no login; a second secret is for nodes that do not know the first one yet
    authorities: list[bytes]
    tls: ssl.SSLContext | None
    nodes: list[str]  # the addresses for Doozer's own protocol, which this library only compares

    def lists_any(self, addresses: list[str]) -> bool:
        """Return whether one of the addresses or URLs names a node of this file."""
        return not {*map(_shortest, self.nodes + self.urls)}.isdisjoint(map(_shortest, addresses))

    def continues(self, old: Content) -> bool:
        """Return whether this content can be a later version of old, for the same cluster.

        Otherwise the client must ignore it, or it would send the secret of another cluster to this one.
        """
        shared = {*self.authorities, *self.urls} & {*old.authorities, *old.urls}
        return bool(shared) and bool(self.authorities) == bool(old.authorities) and bool(self.secrets or not old.secrets)


class Source(Protocol):
    """Where a running client finds its latest addresses, CAs and secrets."""

    content: Content

    def reload(self) -> Content:
        """Return the latest valid content. That is the same object as before if it is unchanged."""


class ClientFile:
    """A client file, which can be replaced or deleted while the program runs."""

    def __init__(self, path: str | os.PathLike[str]) -> None:
        """Read a client file."""
        path = os.fsdecode(path)
        if _CONTENT.search(path) and not os.path.exists(path):
            raise FileNotFoundError("the client file: a path is needed, but this looks like a secret or the content of a file")
        self._path = path if os.path.isabs(path) else os.path.join(os.getcwd(), path)
        self._text = _read(path)
        self._own_secret: Callable[[], str] | None = None
        try:
            self.content = _parse(decode(self._text))  # the latest valid content
        except (ValueError, ssl.SSLError) as why:
            problem = str(why)
        else:
            return
        # Raise outside the except clause, so that the error has no __context__, which would hold the file's text.
        raise ValueError(f"the client file {path}: {problem}")

    def replace_secret(self, latest: Callable[[], str]) -> None:
        """Use the program's own secret in place of those of the file. Each reload calls latest for it."""
        self._own_secret = latest
        self.content = self.content._replace(secrets=[latest()])

    def reload(self) -> Content:
        """Read the file again, and return its latest valid content. That is the same object as before if the file is unchanged.

        A pipe is not read again.
        """
        with contextlib.suppress(OSError, ValueError):
            if os.path.isfile(self._path) and (text := _read(self._path)) != self._text:
                content = _parse(decode(text))
                if content.continues(self.content):
                    self.content, self._text = content._replace(secrets=self.content.secrets) if self._own_secret else content, text
        if self._own_secret and (secrets := [self._own_secret()]) != self.content.secrets:
            self.content = self.content._replace(secrets=secrets)
        return self.content


def _shortest(address: str) -> str:
    """Return an address without the default port and brackets, or a URL without its last slash."""
    return re.sub("(:8046|/)$", "", address).strip("[]")


def _read(path: str) -> bytes:
    with open(path, "rb") as file:
        mode, text = os.fstat(file.fileno()).st_mode, SecretBytes(file.read(MAX_BYTES))
    if mode & 0o007 and _may_have_secret(text):
        check_private("the client file", path, mode)
    return text


def _may_have_secret(text: bytes) -> bool:
    with contextlib.suppress(ValueError, ssl.SSLError):
        return bool(_parse(decode(text)).secrets)
    return True


def check_private(what: str, path: str, mode: int) -> None:
    """Raise PermissionError if all users of the machine have access to a file with a secret, and to all directories above it.

    On Windows the modes do not show that.
    """
    if mode & 0o007 and os.name != "nt" and all(folder.stat().st_mode & 0o001 for folder in Path(path).resolve().parents):
        advice = f"type chmod o= {path}, or for a Secret of Kubernetes set its defaultMode to 0440"
        raise PermissionError(f"{what} {path} is open to all users of this machine: {advice}")


def unquote(value: str) -> str:
    """Return a value without the blanks and quotes around it."""
    return _QUOTED.sub(r"\2", value.strip())


def _parse(text: str) -> Content:
    """Parse a client file. The errors never quote its text, which has a secret."""
    lines = re.split("[\r\n]", text.replace("\ufeff", "").strip())
    if len(lines) == 1 and lines[0].count("=") > 1:
        raise ValueError('it is all on one line: its line breaks are lost, as by echo $FILE in place of echo "$FILE"')
    # Remove comments first, so that a commented-out CA is not trusted.
    text = "\n".join(line for line in lines if not line.lstrip().startswith(("#", ";")))

    values: dict[str, str] = {}
    for line in _BLOCK.sub("\n", text).split("\n"):
        name, equals, value = (part.strip() for part in line.partition("="))
        if not line.strip() or name.startswith(("#", ";")):
            continue
        if not equals:
            raise ValueError("a line is neither name = value nor a part of a complete certificate")
        if name in values:
            raise ValueError("two lines have the same name")
        values[name] = unquote(value)

    # A file with "tls = false" needs no secret, because a node for tests has no login.
    for name in ["urls"] if values.get("tls") == "false" else ["secret", "urls"]:
        if not values.get(name):
            raise ValueError(f'it has no line "{name}" (doozer help doc/security.md#client-files)')
    urls, nodes = (values.get(name, "").replace(",", " ").split() for name in ("urls", "nodes"))
    secrets: list[str] = [SecretText(values[name]) for name in ("secret", "old-secret") if values.get(name)]
    authorities = [ssl.PEM_cert_to_DER_cert(block[0]) for block in _BLOCK.finditer(text) if block[1] == "CERTIFICATE"]
    if not authorities:
        if values.get("tls") != "false":
            raise ValueError('it has neither the certificate of a CA nor the line "tls = false": is it complete?')
        return Content(urls, secrets, [], None, nodes)
    if not all(url.lower().startswith("https://") for url in urls):
        raise ValueError("it has a CA, so its urls have to begin with https://")
    return Content(urls, secrets, authorities, trusting(cadata=b"".join(authorities)), nodes)
