"""Parses the value of a registered instance, by the same rules as Go's internal/meta/services. testdata/instances.json tests them."""

from __future__ import annotations

import codecs
import contextlib
import ipaddress
import json
import re
from dataclasses import dataclass

SERVICES = "/services/"  # the directory in which DNS, templates and Prometheus look for services by default
MAX_NUMBER = 65535  # the greatest port, priority or weight

# The characters with Unicode's property White_Space.
_BLANKS = "\t\n\v\f\r \x85\xa0\u1680\u2028\u2029\u202f\u205f\u3000" + "".join(map(chr, range(0x2000, 0x200B)))
_HOST_PORT = re.compile(r"(?:\[([^\[\]]*)\]|([^:\[\]]*)):([^:\[\]]*)")
_LABEL = re.compile(r"[a-z0-9](?:[a-z0-9_-]{0,61}[a-z0-9])?")
_JSON_NUMBER = re.compile(r"-?(?:0|[1-9][0-9]*)(?:\.[0-9]+)?(?:[eE][+-]?[0-9]+)?")


@dataclass(frozen=True)
class Instance:
    """One registered server of a service."""

    name: str  # the name of the instance's file in the service's directory
    address: str  # host:port as in a URL, or only the host if there is no port. An IPv6 address is in brackets
    host: str  # an IP address without brackets, or a host name in lower case
    port: int  # 0 if the registered value has no port
    priority: int  # as in an SRV record: the instances with the lowest priority get the requests
    weight: int  # the instance's share of the requests among instances of the same priority; 1 by default
    tags: tuple[str, ...]
    standby: bool  # true if other instances take precedence, so that this one should get no requests
    value: bytes  # the raw value of the instance's file, which may be JSON with further keys
    rev: int  # the revision of the instance's file


def directory_of(service: str) -> str:
    """Return the directory of a service. A name without a slash, such as "www", stands for a directory in SERVICES."""
    return SERVICES + service if isinstance(service, str) and re.fullmatch("[^/]+/?", service) else service


def rank_of(instance: Instance) -> int:
    """Return a number that orders instances by priority, and within a priority puts those with weight 0 last.

    Only the instances with the lowest rank get requests. All others are standbys.
    """
    return 2 * instance.priority + (instance.weight == 0)


def parse_instance(name: str, value: bytes, rev: int) -> Instance:
    """Parse a registered value: an IP address or a host name, with or without a port, or a JSON object.

    Raise ValueError with the reason if the value is unusable.
    """
    text = _text_of(value)
    fields = _parse_object(text) if text.startswith("{") else _Fields(*_split_port(text))
    host = _normalize_host(fields.host)
    address = (f"[{host}]" if ":" in host else host) + (f":{fields.port}" if fields.port else "")
    return Instance(name, address, host, fields.port, fields.priority, fields.weight, fields.tags, False, value, rev)


def why_left_out(path: str, value: bytes) -> str | None:
    """Return why service discovery cannot use a registered value, or None if it can.

    A file outside SERVICES may hold any text, so there only a value that looks like host:port is checked.
    """
    text = ""
    try:
        text = _text_of(value)
        parse_instance("", value, 0)
    except ValueError as why:
        if path.startswith(SERVICES) or re.fullmatch(r"[^/{\s]*:[0-9]+", text):
            return str(why)
    return None


def has_port(value: bytes) -> bool:
    """Return whether a value is usable, and has a port."""
    with contextlib.suppress(ValueError):
        return parse_instance("", value, 0).port != 0
    return False


@dataclass
class _Fields:
    """The fields of a registered value, with their defaults."""

    host: str = ""
    port: int = 0
    priority: int = 0
    weight: int = 1
    tags: tuple[str, ...] = ()


def _text_of(value: bytes) -> str:
    """Decode a registered value by its byte order mark, and remove that mark and any surrounding white space and quotes."""
    is_utf16 = value.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    with contextlib.suppress(UnicodeDecodeError):
        text = value.decode("utf-16") if is_utf16 else value.decode("utf-8-sig", "replace")
        if "\0" not in text:  # UTF-32, and UTF-16 without a mark, decode to null characters
            return re.sub(r"""(?s)\A(["'])(.*)\1\Z""", r"\2", text.removeprefix("\ufeff").strip(_BLANKS))
    raise ValueError("it is neither in UTF-8, nor in UTF-16 with a byte order mark: save it as UTF-8")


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
    digits = found[3].lstrip("0")
    if not re.fullmatch("[0-9]{1,5}", digits) or int(digits) > MAX_NUMBER:
        raise ValueError(f"its port is not a number from 1 to {MAX_NUMBER}")
    return found[1] or found[2] or "", int(digits)


def _parse_object(text: str) -> _Fields:
    """Parse a registered value that is a JSON object.

    Keys are case-insensitive. Unknown keys are ignored, since other programs may read them.
    """
    try:
        # parse_constant=int makes NaN and Infinity raise ValueError.
        pairs = json.loads(text, object_pairs_hook=tuple, parse_int=float, parse_constant=int)
    except (ValueError, RecursionError):
        raise ValueError("its JSON is invalid") from None

    fields = _Fields()
    for key, value in pairs:
        key = key.lower()
        if key == "tags":
            fields.tags = _parse_tags(value)
        elif key == "host" and value is not None:
            fields.host = _check_text("host", value)
        elif key in ("port", "priority", "weight") and value is not None:
            setattr(fields, key, _parse_number(key, value))
    if not fields.host:
        raise ValueError('it has no host: its JSON needs the address in the key "host"')

    fields.host, port = _split_port(fields.host)
    if port and fields.port not in (0, port):
        raise ValueError(f"in its JSON, host has port {port}, and port is {fields.port}")
    fields.port = port or fields.port
    return fields


def _check_text(key: str, value: object) -> str:
    if not isinstance(value, str):
        raise ValueError(f"in its JSON, {key} has to be text")  # noqa: TRY004 the file's content is wrong, not the caller's argument
    return value


def _parse_number(key: str, value: object) -> int:
    """Return a whole number from a JSON value. Accept "80", because many templates quote numbers, and 80.0, which some languages write."""
    if isinstance(value, str) and _JSON_NUMBER.fullmatch(value):
        value = float(value)
    if not (isinstance(value, float) and 0 <= value <= MAX_NUMBER and value.is_integer()):
        raise ValueError(f"in its JSON, {key} has to be a whole number from 0 to {MAX_NUMBER}")
    return int(value)


def _parse_tags(value: object) -> tuple[str, ...]:
    """Return the tags in a JSON value, which is an array or a comma-separated string."""
    if isinstance(value, list):
        return tuple("" if tag is None else _check_text("each tag", tag) for tag in value)
    joined = "" if value is None else _check_text("each tag", value)
    return tuple(filter(None, (tag.strip(_BLANKS) for tag in joined.split(","))))


def _normalize_host(host: str) -> str:
    """Return the canonical form of an IP address or a host name. Raise ValueError if no client could connect to it."""
    if address := _parse_ip(host):
        if "%" in host:
            raise ValueError("its address is valid on one machine only")
        if not int(address):
            raise ValueError(f"{host} stands for all addresses of a machine, and no client can connect to it")
        return str(getattr(address, "ipv4_mapped", None) or address)
    name = host.lower().removesuffix(".")
    if not name:
        raise ValueError("it has no host")
    labels = name.split(".")
    if len(name) > 253 or not all(map(_LABEL.fullmatch, labels)) or (labels[-1].isdecimal() and int(labels[-1]) < 1 << 64):
        raise ValueError("it is neither an address nor a host name")
    return name
