"""Reads the value of an instance where no node has parsed it.

That is needed for a saved copy that has only raw values, as those of release 1.11.0 do, and to tell whether a file may be a server's.
testdata/instances.json tests that the results are those of the nodes.
"""

from __future__ import annotations

import ipaddress
import json
import re
from typing import Any

from ._values import decode

_HOST_PORT = re.compile(r"(\[[^\[\]]*\]|[^:\[\]]*):0*([1-9][0-9]*)")
_HOST_NAME = re.compile(r"(?:(?![_-])[a-z0-9_-]{1,63}(?<![_-])\.)+")  # with a dot after each label


def read_raw(value: bytes) -> dict[str, Any]:
    """Return the fields of a value in the form of a node's key "instance"."""
    try:
        text = re.sub(r"""(?s)\A(["'])(.*)\1\Z""", r"\2", decode(value).strip())
        pairs = json.loads(text).items() if text.startswith("{") else [("host", text)]
        told = {key.lower(): field for key, field in pairs if field is not None}
        host, port = _read_address(told["host"], _read_number(told.get("port", 0)))
        priority, weight = _read_number(told.get("priority", 0)), _read_number(told.get("weight", 1))
        tags = _read_tags(told.get("tags", []))
        meta = _read_meta(text) if text.startswith("{") else {}
    except (ValueError, KeyError, TypeError, OverflowError, RecursionError):
        return {"unusable": "its saved value is not the address of a server"}
    address = (f"[{host}]" if ":" in host else host) + (f":{port}" if port else "")
    order = {"rank": 2 * priority + (weight == 0), "share": weight or 1}
    return {"address": address, "host": host, "port": port, "priority": priority, "weight": weight, "tags": tags, "meta": meta, **order}


def has_port(value: bytes) -> bool:
    """Return whether a value is an address with a port."""
    return bool(read_raw(value).get("port"))


class _Digits(str):
    """A number of JSON, as it was written."""


def _read_meta(text: str) -> dict[str, str]:
    pairs: list[tuple[str, object]] = []
    for key, field in json.loads(text, parse_float=_Digits, parse_int=_Digits).items():
        if key.lower() == "meta" and isinstance(field, dict):
            pairs += field.items()
        elif key.lower() not in ("host", "port", "priority", "weight", "tags"):
            pairs.append((key, field))
    return {key: str(field) if isinstance(field, str) else _format_json(field) for key, field in pairs if field is not None}


def _format_json(field: object) -> str:
    if isinstance(field, dict):
        return "{" + ",".join(f"{_format_json(key)}:{_format_json(inner)}" for key, inner in field.items()) + "}"
    if isinstance(field, list):
        return "[" + ",".join(map(_format_json, field)) + "]"
    return field if isinstance(field, _Digits) else json.dumps(field, ensure_ascii=False)


def _read_number(field: str | float) -> int:
    number = float(field)
    if isinstance(field, bool) or " " in str(field) or not (number.is_integer() and 0 <= number <= 65535):
        raise ValueError(field)
    return int(number)


def _read_tags(field: object) -> list[str]:
    if isinstance(field, str):
        return list(filter(None, map(str.strip, field.split(","))))
    if not isinstance(field, list) or not all(tag is None or isinstance(tag, str) for tag in field):
        raise TypeError(field)
    return [tag or "" for tag in field]


def _read_address(text: str, port: int) -> tuple[str, int]:
    """Return the canonical host and the port in a text. port is the one from a separate key, or 0."""
    if found := _HOST_PORT.fullmatch(text):
        if port not in (0, int(found[2])):
            raise ValueError(text)
        text, port = found[1].strip("[]"), _read_number(found[2])
    name = text.lower().removesuffix(".")
    if _HOST_NAME.fullmatch(name + ".") and len(name) <= 253 and not name.rpartition(".")[2].isdecimal():
        return name, port
    address = ipaddress.ip_address(text[1:-1] if text.startswith("[") and text.endswith("]") else text)
    if "%" in text or address.is_unspecified:
        raise ValueError(text)
    return str(getattr(address, "ipv4_mapped", None) or address), port
