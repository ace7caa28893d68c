"""A clock that stands still while the machine does. So a stall uses up no time limit of the client, or of a check."""

import socket
import threading
import time

TICK = 0.01  # seconds between two readings of the real clock
MOST = 0.05  # seconds that count of the time between two readings; far less than the shortest limit in a check

_real = time.monotonic
_receive = socket.socket.recv_into
_lock = threading.Lock()  # protects the next two
_read = _real()  # the latest reading
_awake = _read


def _now(*_: int) -> float:
    global _read, _awake
    with _lock:
        before, _read = _read, _real()
        _awake += min(_read - before, MOST)
        return _awake


def _tick() -> None:
    while True:
        time.sleep(TICK)
        _now()


def _receive_awake(connection: socket.socket, *args) -> int:
    """Wait for bytes until the socket's timeout is over by this clock. On loopback, only a read has to wait."""
    limit = connection.gettimeout()
    if not limit:
        return _receive(connection, *args)
    end = _now() + limit
    try:
        while True:
            try:
                return _receive(connection, *args)
            except socket.timeout:
                left = end - _now()
                if left <= 0:
                    raise
                connection.settimeout(left)
    finally:
        connection.settimeout(limit)


def ignore_stalls() -> None:
    """Let this process use the clock from now on."""
    time.monotonic = time.clock_gettime = _now
    socket.socket.recv_into = _receive_awake
    threading.Thread(target=_tick, daemon=True).start()


def skip(seconds: float) -> None:
    """Let time pass at once."""
    global _awake
    with _lock:
        _awake += seconds
