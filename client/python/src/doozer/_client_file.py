"""The client file, which has the addresses of a cluster, its CA and a secret. doc/security.md describes the format."""

from __future__ import annotations

import os
import re
import ssl
from typing import NamedTuple

from ._values import decode

MAX_BYTES = 16 << 20

_BLOCK = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END \1-----")
_QUOTED = re.compile(r"""^(["'])(.*)\1$""")


class ClientFile(NamedTuple):
    """The arguments of a client that a client file has."""

    urls: list[str]
    secret: str
    tls: ssl.SSLContext | None


def read_client_file(path: str | os.PathLike[str] | None) -> ClientFile:
    """Read a client file, or for None the one that the command doozer would read."""
    if path is None:
        path = _find_file()
    with open(path, "rb") as file:
        mode, content = os.fstat(file.fileno()).st_mode, file.read(MAX_BYTES)
    if mode & 0o007 and os.name != "nt":
        raise PermissionError(f"the client file {path} is open to all users of this machine: type chmod o= {path}")
    try:
        return _parse(decode(content))
    except (ValueError, ssl.SSLError) as why:
        raise ValueError(f"the client file {path}: {why}") from None


def _find_file() -> str:
    """Return the path of the file in the environment, or of a default one."""
    named = _unquote(os.environ.get("DOOZER_CLIENT_FILE", ""))
    if named:
        return named
    if os.environ.get("DOOZER_URI"):
        raise ValueError("DOOZER_URI names a cluster, so no default client file is read: set DOOZER_CLIENT_FILE")
    for path in (os.path.expanduser("~/.doozer-client"), "/etc/doozer/client"):
        if os.path.lexists(path):
            return path
    raise FileNotFoundError("there is no client file: set DOOZER_CLIENT_FILE, or save it as ~/.doozer-client")


def _unquote(value: str) -> str:
    return _QUOTED.sub(r"\2", value.strip())


def _parse(text: str) -> ClientFile:
    """Parse a client file. The errors do not quote it."""
    values: dict[str, str] = {}
    for line in re.split("[\r\n]", _BLOCK.sub("\n", text.replace("\ufeff", ""))):
        name, equals, value = (part.strip() for part in line.partition("="))
        if not line.strip() or name.startswith(("#", ";")):
            continue
        if not equals:
            raise ValueError("a line is neither name = value nor a part of a complete certificate")
        if name in values:
            raise ValueError("two lines have the same name")
        values[name] = _unquote(value)

    for name in ("secret", "urls"):
        if not values.get(name):
            raise ValueError(f'it has no line "{name}" (doozer help doc/security.md#client-files)')
    urls = values["urls"].replace(",", " ").split()
    authorities = [ssl.PEM_cert_to_DER_cert(block[0]) for block in _BLOCK.finditer(text) if block[1] == "CERTIFICATE"]
    if not authorities:
        if values.get("tls") != "false":
            raise ValueError('it has neither the certificate of a CA nor the line "tls = false": is it complete?')
        return ClientFile(urls, values["secret"], None)
    if not all(url.lower().startswith("https://") for url in urls):
        raise ValueError("it has a CA, so its urls have to begin with https://")

    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # without the authorities of this machine
    tls.load_verify_locations(cadata=b"".join(authorities))
    return ClientFile(urls, values["secret"], tls)
