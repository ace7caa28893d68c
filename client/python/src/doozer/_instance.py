"""The instances of a service, and its directory."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

SERVICES = "/services/"  # the directory in which DNS, templates and Prometheus look for services by default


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
    value: bytes  # the raw value of the instance's file
    rev: int  # the revision of the instance's file
    meta: Mapping[str, str] = field(default_factory=dict, hash=False)  # the further keys of the JSON; a value that is no string is there as JSON
    warning: bool = False  # true while the instance's health check warns; it gets requests as usual


def directory_of(service: str) -> str:
    """Return the directory of a service. A name without a slash, such as "www", stands for a directory in SERVICES."""
    return SERVICES + service if isinstance(service, str) and re.fullmatch("[^/]+/?", service) else service
