"""The name by which operators know this process: in the label of a session, and in the list of a path's watchers."""

from __future__ import annotations

import os
import socket
import sys


def process_label() -> str:
    """Return the program's name, its process id and its host name, as in server.py[311]@web7."""
    program = os.path.basename(sys.argv[0] if sys.argv else "") or "python"
    label = f"{program[:60]}[{os.getpid()}]@{socket.gethostname()[:60]}"
    return "".join(c if " " <= c <= "~" else "?" for c in label)
