"""Finds a program's cluster in the environment.

doc/client-reference.md#which-cluster states the rule, and client/testdata/environment.json tests it in all programs and libraries.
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

# Matches all variables that Doozer's programs read or set.
_KNOWN = re.compile(
    "DOOZER_((USER|R[WO]SECRET(_OLD)?|METRICS_SECRET)(_FILE)?|(BOOT_|INHERITED_)?URI|(CLIENT_|INHERITED_|LOCK_)?FILE|TLS(CA|CERT|KEY)"
    "|EVENT|LOCK_TOKEN|OUTER_SESSIONS|PATH|REV|SESSION)"
)

# Kubernetes and Docker set a group of variables for each Service or linked container. They begin with its name, and end like this.
_LINK_SUFFIX = re.compile("_(SERVICE_HOST|NAME|(SERVICE_PORT|PORT|ENV)(_.+)?)")


def find_cluster(path: str | os.PathLike[str] | None) -> Source:
    """Return the cluster that the client file at path names. If path is None, return the cluster that the environment names."""
    file = _choose_file() if path is None else ClientFile(path)
    if file is not None:
        return file

    urls: list[str] = [SecretText(url) for url in _addresses_in("DOOZER_URI") if url.lower().startswith(("http://", "https://"))]
    if not urls:
        advice = "add the web address of a node, as in 127.0.0.1:8046,http://127.0.0.1:8080, or set DOOZER_CLIENT_FILE"
        raise ValueError(f"DOOZER_URI has no URL, and this library uses HTTP: {advice}")
    _refuse_empty("DOOZER_TLSCA")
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
    # A parent records its address without the secret.
    has_own_uri = bool(addresses) and re.sub("sk=[^&]*", "", _variable("DOOZER_URI")) != _variable("DOOZER_INHERITED_URI")
    if not named and not has_own_uri:
        _refuse_empty("DOOZER_CLIENT_FILE")
        if not inherited or _variable("DOOZER_INHERITED_URI"):  # Other parents empty DOOZER_URI in place of removing it.
            _refuse_empty("DOOZER_URI")

    file = None
    if named:
        file = ClientFile(named)
        if has_own_uri and not file.content.lists_any(addresses):
            raise ValueError(f"the client file {named} is only for {','.join(file.content.urls)}, and DOOZER_URI has another address: leave one of them out")
    elif not addresses:
        file = _read_inherited(inherited) if inherited else ClientFile(_find_default_file())
    elif inherited:
        with contextlib.suppress(OSError, ValueError):  # With its own address, the program may need no file.
            parents = _read_inherited(inherited)
            file = parents if parents.content.lists_any(addresses) else None

    if file is not None and not named:
        secret = _read_secret()
        if not _variable("DOOZER_CLIENT_FILE") and not (addresses and secret):
            _refuse_unknown()
        if secret:
            file.replace_secret(follow_secret(SECRET_VARIABLES, secret))
    return file


def _read_inherited(path: str) -> ClientFile:
    if os.path.exists(path) and not os.path.isfile(path):
        raise ValueError(f"the client file {path} is a pipe, which the parent doozer process has already read: set DOOZER_CLIENT_FILE")
    return ClientFile(path)


def _refuse_empty(*names: str) -> None:
    """Raise ValueError if one of some variables is set, but has no value, or only commas."""
    for name in names:
        if name in os.environ and not _addresses_in(name):
            raise ValueError(f"{name} is empty: give it a value, or unset it")


def _refuse_unknown() -> None:
    """Raise ValueError for an unknown variable of Doozer, which may have been meant to replace the default file."""
    names = [name for name in list(os.environ) if _variable(name)]
    links = [name.removesuffix("_PORT") for name in names if name.endswith("_PORT") and re.match("(tcp|udp|sctp)://", _variable(name))]
    for name in names:
        is_of_link = any(name.startswith(link) and _LINK_SUFFIX.fullmatch(name, len(link)) for link in links)
        if name.lstrip("\ufeff").upper().startswith("DOOZER_") and not _KNOWN.fullmatch(name) and not is_of_link:
            advice = "rename or unset it, or name a client file in DOOZER_CLIENT_FILE"
            raise ValueError(f'there is no variable "{name}", so a default would choose the cluster or the login: {advice}')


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
        _refuse_empty(name, name + "_FILE")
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
