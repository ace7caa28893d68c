"""Follows the files that the environment names: those of a secret, and those for TLS. They can be replaced while the program runs."""

from __future__ import annotations

import contextlib
import os
import ssl
from collections.abc import Callable, Sequence

from ._client_file import MAX_BYTES, Content, check_private, unquote
from ._secret import SecretBytes
from ._tls import trusting
from ._values import secret_in


def path_in(variable: str) -> str:
    """Return the absolute path in an environment variable, or "". The program may change its directory later."""
    path = unquote(os.environ.get(variable, ""))
    return os.path.join(os.getcwd(), path) if path and not os.path.isabs(path) else path


def read_secret_file(variable: str, path: str) -> str:
    """Return the secret in the file that a variable such as DOOZER_USER_FILE names."""
    with open(path, "rb") as file:
        check_private(f"{variable}: the file", path, os.fstat(file.fileno()).st_mode)
        secret = secret_in(SecretBytes(file.read(MAX_BYTES)))
    if not secret:
        raise ValueError(f"{variable}: the file {path} has no secret")
    return secret


def follow_secret(variables: Sequence[str], secret: str) -> Callable[[], str]:
    """Return a function for the latest version of a secret that came from the first of the variables that is set, or from its file.

    A variable overrides its file. But if both have the same secret, the file is the source of the variable: a parent doozer process sets
    both. If the file is gone or invalid, its last good content stays. A pipe is not read again.
    """
    name = next(name for name in variables if unquote(os.environ.get(name, "")) or path_in(name + "_FILE"))
    path, latest = path_in(name + "_FILE"), ""

    def reload() -> str:
        nonlocal latest
        with contextlib.suppress(OSError, ValueError):
            if os.path.isfile(path):
                latest = read_secret_file(name + "_FILE", path)
        return latest

    if unquote(os.environ.get(name, "")) and reload() != secret_in(secret):
        path = ""
    latest = secret
    return reload


class TlsFiles:
    """The files for TLS. Each path can be "", but not both ca and certificate."""

    def __init__(self, ca: str, certificate: str, key: str) -> None:
        self._paths = ca, certificate, key
        self._texts = self._read()
        self.context = self._load()

    def reload(self) -> ssl.SSLContext:
        """Return the context for the last valid files. That is the same object as before if they are unchanged."""
        with contextlib.suppress(OSError):
            if (texts := self._read()) and texts != self._texts:
                self.context, self._texts = self._load(), texts
        return self.context

    def _read(self) -> list[bytes]:
        """Return the contents of the files, or nothing if one is missing or a pipe."""
        paths, texts = list(filter(None, self._paths)), list[bytes]()
        for path in paths if all(map(os.path.isfile, paths)) else []:
            with open(path, "rb") as file:
                texts.append(SecretBytes(file.read(MAX_BYTES)))
        return texts

    def _load(self) -> ssl.SSLContext:
        ca, certificate, key = self._paths
        context = trusting(cafile=ca) if ca else ssl.create_default_context()
        if certificate:
            context.load_cert_chain(certificate, key or None)
        return context


class Variables:
    """What takes the place of a client file if DOOZER_URI names the cluster."""

    def __init__(self, urls: list[str], secret: Callable[[], str] | None, tls: TlsFiles | None) -> None:
        self._secret, self._tls = secret, tls
        self.content = Content(urls, [], [], None, [])
        self.reload()

    def reload(self) -> Content:
        """Read the files again, and return the latest valid content. That is the same object as before if they are unchanged."""
        content = self.content._replace(secrets=[self._secret()] if self._secret else [], tls=self._tls.reload() if self._tls else None)
        if content != self.content:
            self.content = content
        return self.content
