"""Finds a program's cluster in the environment.

doc/clients.md#which-cluster states the rule, and client/testdata/environment.json tests it in all programs and libraries.
"""

from __future__ import annotations

import contextlib
import os
import re

from ._client_file import ClientFile, Source, unquote
from ._secret import SecretText
from ._sources import TlsFiles, Variables, follow_secret, path_in, read_secret_file

# The variables that can hold the secret; the first one that is set is used.
SECRET_VARIABLES = "DOOZER_USER", "DOOZER_RWSECRET", "DOOZER_ROSECRET"

# These expressions match the names that people type for the two variables that choose a cluster. They apply to a name in upper case, with
# only its letters and digits.
_LIKE_URI = re.compile("DO+[SZ]+ER(UR[IL]S?|UIR)")
_LIKE_FILE = re.compile("DO+[SZ]+ERCL[EI]+NTS?(F[EIL]+S?|(FILE)?PATH)")


def find_cluster(path: str | os.PathLike[str] | None) -> Source:
    """Return the cluster that the client file at path names. If path is None, return the cluster that the environment names."""
    file = _choose_file() if path is None else ClientFile(path)
    if file is not None:
        return file

    urls: list[str] = [SecretText(url) for url in _addresses_in("DOOZER_URI") if url.lower().startswith(("http://", "https://"))]
    if not urls:
        advice = "add the web address of a node, as in 127.0.0.1:8046,http://127.0.0.1:8080, or set DOOZER_CLIENT_FILE"
        raise ValueError(f"DOOZER_URI has no URL, and this library uses HTTP: {advice}")
    if _variable("DOOZER_TLSCA") and not all(url.lower().startswith("https://") for url in urls):
        raise ValueError("DOOZER_TLSCA is set, so the URLs in DOOZER_URI have to begin with https://")
    secret = _read_secret()
    return Variables(urls, follow_secret(SECRET_VARIABLES, secret) if secret else None, _read_tls())


def _variable(name: str) -> str:
    return SecretText(unquote(os.environ.get(name, "")))


def _addresses_in(name: str) -> list[str]:
    return [SecretText(address) for address in _variable(name).replace(",", " ").split()]


def _choose_file() -> ClientFile | None:
    """Return the client file that applies, or None if DOOZER_URI names the cluster without a file."""
    addresses, named, inherited = _addresses_in("DOOZER_URI"), _variable("DOOZER_CLIENT_FILE"), _variable("DOOZER_INHERITED_FILE")
    if named == inherited:  # A parent doozer process has set both, so the file is only a default.
        named = ""

    file = None
    if named:
        file = ClientFile(named)
        if addresses and not file.content.lists_any(addresses):
            raise ValueError(f"the client file {named} is only for {','.join(file.content.urls)}, and DOOZER_URI has another address: leave one of them out")
    elif not addresses:
        file = _read_inherited(inherited) if inherited else ClientFile(_find_default_file())
    elif inherited:
        with contextlib.suppress(OSError, ValueError):  # With its own address, the program may need no file.
            parents = _read_inherited(inherited)
            file = parents if parents.content.lists_any(addresses) else None

    _check_spelling(file, named)
    if file is not None and not named and (secret := _read_secret()):
        file.replace_secret(follow_secret(SECRET_VARIABLES, secret))
    return file


def _read_inherited(path: str) -> ClientFile:
    if os.path.exists(path) and not os.path.isfile(path):
        raise ValueError(f"the client file {path} is a pipe, which the parent doozer process has already read: set DOOZER_CLIENT_FILE")
    return ClientFile(path)


def _check_spelling(file: ClientFile | None, named: str) -> None:
    """Raise ValueError if a misspelt variable may have been meant to choose another cluster. named is the file that a person has named."""
    for name in filter(_variable, list(os.environ)):
        letters = re.sub("[^A-Z0-9]", "", name.upper())
        if _LIKE_URI.fullmatch(letters) and not _variable("DOOZER_URI") and not (file and file.content.lists_any(_addresses_in(name))):
            meant = "DOOZER_URI"
        elif _LIKE_FILE.fullmatch(letters) and not named and _variable(name) != _variable("DOOZER_CLIENT_FILE"):
            meant = "DOOZER_CLIENT_FILE"
        else:
            continue
        raise ValueError(f'there is no variable "{name}": is it {meant}?')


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
            return read_secret_file(name + "_FILE", _file_in(name + "_FILE"))
    return None


def _file_in(name: str) -> str:
    """Return the path in an environment variable, if that file exists.

    The error does not quote the value, which may be a secret by mistake.
    """
    if not os.path.exists(_variable(name)):
        raise FileNotFoundError(f"{name} has to name a file, and there is none at its path")
    return path_in(name)


def _read_tls() -> TlsFiles | None:
    names = "DOOZER_TLSCA", "DOOZER_TLSCERT", "DOOZER_TLSKEY"
    ca, certificate, key = (_file_in(name) if _variable(name) else "" for name in names)
    if not (ca or certificate):
        return None
    try:
        return TlsFiles(ca, certificate, key)
    except OSError as why:
        raise ValueError(f"the files in {', '.join(filter(_variable, names))} cannot be used: {why}") from why
