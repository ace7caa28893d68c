"""Finds a program's cluster in the environment, by the same order of sources as the command doozer and Go's DialEnv."""

from __future__ import annotations

import os
import ssl
from typing import NamedTuple

from ._client_file import MAX_BYTES, ClientFile, check_private, unquote
from ._secret import SecretBytes, SecretText
from ._values import secret_in

# The variables that can hold the secret; the first one that is set is used.
SECRET_VARIABLES = "DOOZER_USER", "DOOZER_RWSECRET", "DOOZER_ROSECRET"


class Cluster(NamedTuple):
    """The arguments for a client's constructor, and the client file that they come from, if any."""

    urls: list[str]
    secret: str | None
    tls: ssl.SSLContext | None
    file: ClientFile | None


def find_cluster(path: str | os.PathLike[str] | None) -> Cluster:
    """Return the cluster that the client file at path names. If path is None, return the cluster that the environment names."""
    uri = _variable("DOOZER_URI")
    if path is None:
        path = _variable("DOOZER_CLIENT_FILE") or (None if uri else _find_default_file())
    if path is not None:
        file = ClientFile(path)
        return Cluster(file.content.urls, next(iter(file.content.secrets), None), file.content.tls, file)

    urls: list[str] = [SecretText(url) for url in uri.replace(",", " ").split() if url.lower().startswith(("http://", "https://"))]
    if not urls:
        advice = "add the web address of a node, as in 127.0.0.1:8046,http://127.0.0.1:8080, or set DOOZER_CLIENT_FILE"
        raise ValueError(f"DOOZER_URI has no URL, and this library uses HTTP: {advice}")
    if _variable("DOOZER_TLSCA") and not all(url.lower().startswith("https://") for url in urls):
        raise ValueError("DOOZER_TLSCA is set, so the URLs in DOOZER_URI have to begin with https://")
    return Cluster(urls, _read_secret(), _read_tls(), None)


def _variable(name: str) -> str:
    return SecretText(unquote(os.environ.get(name, "")))


def _find_default_file() -> str:
    for path in os.path.expanduser("~/.doozer-client"), "/etc/doozer/client":
        if os.path.lexists(path):
            return path
    for_tests = 'For the node of "make run", set DOOZER_URI=127.0.0.1:8046,http://127.0.0.1:8080'
    raise FileNotFoundError(f"there is no client file: set DOOZER_CLIENT_FILE, or save it as ~/.doozer-client. {for_tests}")


def _read_secret() -> str | None:
    for name in SECRET_VARIABLES:
        if secret := _variable(name):
            return secret
        if _variable(name + "_FILE"):
            with open(path := _file_in(name + "_FILE"), "rb") as file:
                check_private(f"{name}_FILE: the file", path, os.fstat(file.fileno()).st_mode)
                secret = secret_in(SecretBytes(file.read(MAX_BYTES)))
            if not secret:
                raise ValueError(f"{name}_FILE: the file {path} has no secret")
            return secret
    return None


def _file_in(name: str) -> str:
    """Return the path in an environment variable, if that file exists.

    The error does not quote the value, which may be a secret by mistake.
    """
    if not os.path.exists(path := _variable(name)):
        raise FileNotFoundError(f"{name} has to name a file, and there is none at its path")
    return path


def _read_tls() -> ssl.SSLContext | None:
    names = "DOOZER_TLSCA", "DOOZER_TLSCERT", "DOOZER_TLSKEY"
    ca, certificate, key = (_file_in(name) if _variable(name) else None for name in names)
    if not (ca or certificate):
        return None
    try:
        if ca:
            tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # This context trusts only the given CA, not those of this machine.
            tls.load_verify_locations(ca)
        else:
            tls = ssl.create_default_context()
        if certificate:
            tls.load_cert_chain(certificate, key)
    except OSError as why:
        raise ValueError(f"the files in {', '.join(filter(_variable, names))} cannot be used: {why}") from why
    return tls
