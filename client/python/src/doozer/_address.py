"""Whether a registered value is an address that callers can use. The rules are those of internal/services: see testdata/addresses.json."""

from __future__ import annotations

import contextlib
import ipaddress
import json
import re
from typing import Any

from ._values import decode

SERVICES = "/services/"  # where DNS, templates and Prometheus look by default
MAX_NUMBER = 65535  # of a port, a priority or a weight

_HOST_PORT = re.compile(r"(?:\[([^\[\]]*)\]|([^:\[\]]*)):([^:]*)")
_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9_-]{0,61}[a-z0-9])?")
_NUMBER = re.compile(r"[0-9]+(?:\.[0-9]+)?")


def why_left_out(path: str, value: bytes) -> str | None:
    """Return why callers get no address from a registered file, or None. Outside of SERVICES, only host:port has to be an address."""
    text = ""
    try:
        text = re.sub(r"""(?s)^(["'])(.*)\1$""", r"\2", decode(value).strip())
        _check_host(_host_in_object(text) if text.startswith("{") else _split_port(text)[0])
    except ValueError as why:
        if path.startswith(SERVICES) or re.fullmatch(r"[^/{\s]*:[0-9]+", text):
            return str(why)
    return None


def _parse_ip(text: str) -> ipaddress.IPv4Address | ipaddress.IPv6Address | None:
    with contextlib.suppress(ValueError):
        return ipaddress.ip_address(text)
    return None


def _split_port(text: str) -> tuple[str, int]:
    """Return the host and the port, which is 0 if there is none."""
    if ":" not in text or _parse_ip(text):
        return text, 0
    if text.startswith("[") and text.endswith("]") and _parse_ip(text[1:-1]):
        return text[1:-1], 0
    found = _HOST_PORT.fullmatch(text)
    if found is None:
        raise ValueError("it is not host:port")
    if not re.fullmatch("0*[1-9][0-9]{0,4}", found[3]) or int(found[3]) > MAX_NUMBER:
        raise ValueError(f"its port is not a number from 1 to {MAX_NUMBER}")
    return found[1] or found[2] or "", int(found[3])


def _host_in_object(text: str) -> str:
    try:
        told: dict[str, Any] = {name.lower(): field for name, field in json.loads(text).items() if field is not None}
    except (ValueError, RecursionError):
        raise ValueError("its JSON is invalid") from None
    for name in "port", "priority", "weight":
        number = str(told.get(name, 0))
        if not _NUMBER.fullmatch(number) or float(number) > MAX_NUMBER or float(number) % 1:
            raise ValueError(f"in its JSON, {name} has to be a number from 0 to {MAX_NUMBER}")
    tags = told.get("tags", [])
    if not all(isinstance(field, str) for field in [told.get("host", ""), *(tags if isinstance(tags, list) else [tags])]):
        raise ValueError("in its JSON, host and tags have to be text")
    if not told.get("host"):
        raise ValueError('it has no host: its JSON needs the address in the key "host"')

    host, port = _split_port(told["host"])
    if port and float(told.get("port", 0)) not in (0, port):
        raise ValueError("its JSON has two different ports")
    return host


def _check_host(host: str) -> None:
    if address := _parse_ip(host):
        if "%" in host:
            raise ValueError("its address is valid on one machine only")
        if address.is_unspecified:
            raise ValueError(f"{host} stands for all addresses of a machine, and no client can connect to it")
        return
    name = host.lower().removesuffix(".")
    if not name:
        raise ValueError("it has no host")
    labels = name.split(".")
    if len(name) > 253 or labels[-1].isdecimal() or not all(map(_LABEL.fullmatch, labels)):
        raise ValueError("it is neither an address nor a host name")
