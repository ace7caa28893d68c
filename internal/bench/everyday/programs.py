"""The worker of the everyday jobs in Python, for Doozer's library and for python-etcd3.

everyday_worker.go describes a worker. The jobs take the steps of everyday_programs.go, and each program has a thread.
"""

from __future__ import annotations

import importlib
import itertools
import json
import os
import queue
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import doozer

Undo = Callable[[], object]
Changed = Callable[[str], object]
Copy = dict[bytes, Any]

JOB = json.loads(sys.argv[-1])
ADDRESS = "127.0.0.1:8000"
VALUE_BYTES = 200
ETCD_LEASE = 600  # seconds; python-etcd3 does not renew leases


class DoozerProgram:
    """A client of Doozer, with the steps of the jobs."""

    def __init__(self) -> None:
        self.db = doozer.Client.from_file(JOB["File"])
        self.is_closed = False

    def close(self) -> None:
        """End the client's loops and connections."""
        self.is_closed = True
        self.db.close()

    def follow(self, values: Iterable[str], changed: Changed | None) -> None:
        """Pass each value to changed, in a new thread."""

        def loop(callback: Changed) -> None:
            try:
                for value in values:
                    callback(value)
            except doozer.DoozerError:
                if not self.is_closed:
                    fail()

        if changed:
            threading.Thread(target=loop, args=(changed,), daemon=True).start()

    def set(self, path: str, value: str) -> None:
        """Write a file."""
        self.db.set(path, value)

    def increment(self, path: str) -> int:
        """Add 1 to a file, and return the new number."""
        while True:
            old = self.db.get(path)
            number = int(old.text) + 1
            try:
                self.db.set(path, str(number), rev=old.rev)
            except doozer.Mismatch:
                continue
            return number

    def list(self, directory: str) -> int:
        """Return the bytes of all values in a directory."""
        return sum(len(file.value) for file in self.db.walk(directory + "/**").files)

    def watch(self, path: str, changed: Changed) -> None:
        """Follow the values of a file."""
        changes = self.db.watch(path, self.db.get(path).rev)
        self.follow(((change.value or b"").decode() for change in changes), changed)

    def mirror(self, directory: str, path: str, changed: Changed | None) -> int:
        """Keep a copy of a directory, follow one of its files, and return the number of files."""
        copy = self.db.mirror(directory + "/**")
        if changed:
            self.follow((copy[path].text for _ in copy.changes()), changed)
        return len(copy)

    def discover(self, service: str, changed: Changed | None) -> int:
        """Follow the number of a service's instances, and return the first number."""
        found = self.db.discover(service)
        if changed:
            self.follow((str(len(instances)) for instances in found.updates()), changed)
        return len(found.instances)

    def register(self, service: str, name: str) -> Undo:
        """List an instance, and return the function that removes it."""
        return self.db.register(service, name, ADDRESS).close

    def locker(self, directory: str) -> tuple[Callable[[], Undo], Undo]:
        """Return a function that waits for a lock, and one that ends its session."""
        session = self.db.session()
        return lambda: session.lock(directory).release, session.close


class EtcdProgram:
    """A client of etcd, with the same methods. The library has no types."""

    def __init__(self, number: int) -> None:
        self.etcd3: Any = importlib.import_module("etcd3")
        tls, address = JOB["Login"]["TLS"], JOB["Addrs"][number % len(JOB["Addrs"])]
        options = [("grpc.use_local_subchannel_pool", 1), ("grpc.max_receive_message_length", -1)]
        self.db = self.etcd3.client(
            *address.split(":"), ca_cert=tls["CA"], cert_key=tls["Key"], cert_cert=tls["Cert"], grpc_options=options
        )

    def close(self) -> None:
        """Close the connection. The library's thread for watches then ends with an exception."""
        self.db.close()

    def set(self, path: str, value: str) -> None:
        """Write a key."""
        self.db.put(path, value)

    def increment(self, path: str) -> int:
        """Add 1 to a key. A failed transaction returns the current value."""
        value, meta = self.db.get(path)
        ops = self.db.transactions
        while True:
            number = int(value) + 1
            unchanged = ops.mod(path) == meta.mod_revision
            succeeded, results = self.db.transaction([unchanged], [ops.put(path, str(number))], [ops.get(path)])
            if succeeded:
                return number
            value, meta = results[0][0]

    def list(self, directory: str) -> int:
        """Return the bytes of all values with a prefix."""
        return sum(len(kv.value) for kv in self.db.get_prefix_response(directory + "/").kvs)

    def watch(self, path: str, changed: Changed) -> None:
        """Follow the values of a key."""

        def receive(response: object) -> None:
            for event in getattr(response, "events", ()):  # after close, the response is an exception
                changed(event.value.decode())

        self.db.add_watch_callback(path, receive)

    def follow(
        self, directory: str, decode: Callable[[bytes], str] | None, show: Callable[[Copy], str], changed: Changed | None
    ) -> Copy:
        """Keep a dict of the keys with a prefix, and return it. Without decode, the values stay bytes."""
        first = self.db.get_prefix_response(directory + "/")
        copy = {kv.key: decode(kv.value) if decode else kv.value for kv in first.kvs}

        def receive(response: object) -> None:
            for event in getattr(response, "events", ()):
                if isinstance(event, self.etcd3.events.DeleteEvent):
                    del copy[event.key]
                else:
                    copy[event.key] = decode(event.value) if decode else event.value
            if changed:
                changed(show(copy))

        self.db.add_watch_prefix_callback(directory + "/", receive, start_revision=first.header.revision + 1)
        return copy

    def mirror(self, directory: str, path: str, changed: Changed | None) -> int:
        """Keep a copy of a prefix, and follow one of its keys."""
        return len(self.follow(directory, None, lambda copy: str(copy[path.encode()], "utf-8"), changed))

    def discover(self, service: str, changed: Changed | None) -> int:
        """Keep a list of the addresses of the endpoints with a prefix, and follow its length."""

        def count(copy: Copy) -> int:
            addresses = [*copy.values()]
            return len(addresses)

        return count(self.follow(service, lambda value: str(json.loads(value)["Addr"]), lambda copy: str(count(copy)), changed))

    def register(self, service: str, name: str) -> Undo:
        """Write an endpoint with a new lease."""
        lease = self.db.lease(ETCD_LEASE)
        self.db.put(f"{service}/{name}", json.dumps({"Addr": ADDRESS}), lease=lease)
        return lambda: lease.revoke()

    def locker(self, directory: str) -> tuple[Callable[[], Undo], Undo]:
        """Take the steps of the Mutex in etcd's Go client. The library's own lock can miss a release."""
        lease, rpc = self.db.lease(ETCD_LEASE), self.etcd3.etcdrpc
        key = f"{directory}/{lease.id:x}".encode()

        def find_waiter(order: str, before: int = 1) -> object:
            return rpc.RangeRequest(
                key=f"{directory}/".encode(),
                range_end=f"{directory}0".encode(),
                limit=1,
                sort_target="CREATE",
                sort_order=order,
                max_create_revision=before - 1,
            )

        def take() -> Undo:
            put = rpc.RequestOp(request_put=rpc.PutRequest(key=key, lease=lease.id))
            joined = self.db.kvstub.Txn(rpc.TxnRequest(success=[put, rpc.RequestOp(request_range=find_waiter("ASCEND"))]))
            is_first = joined.responses[1].response_range.kvs[0].key == key
            while not is_first and (ahead := self.db.kvstub.Range(find_waiter("DESCEND", joined.header.revision))).kvs:
                self.db.watch_once(ahead.kvs[0].key, start_revision=ahead.header.revision + 1)
            return lambda: self.db.delete(key)

        return take, lease.revoke


Program = DoozerProgram | EtcdProgram


class Pool:
    """The programs that end together, and their sessions."""

    def __init__(self) -> None:
        self.numbers = itertools.count()
        self.programs: list[Program] = []
        self.sessions: list[Undo] = []

    def open(self) -> Program:
        """Return a new program."""
        program: Program = DoozerProgram() if JOB["File"] else EtcdProgram(next(self.numbers))
        self.programs.append(program)
        return program

    def close_all(self) -> None:
        """End the sessions, and close the programs."""
        while self.sessions:
            self.sessions.pop()()
        while self.programs:
            self.programs.pop().close()


class Arrivals:
    """Waits until all programs have seen a value."""

    def __init__(self) -> None:
        self.wanted: str | None = None
        self.counter = itertools.count(1)
        self.done: queue.SimpleQueue[None] = queue.SimpleQueue()

    def listener(self) -> Changed:
        """Return the callback of one program. It counts each wanted value once."""
        last = ""

        def changed(value: str) -> None:
            nonlocal last
            if last != value == self.wanted and next(self.counter) % JOB["Programs"] == 0:
                self.done.put(None)
            last = value

        return changed

    def wait(self, value: str, cause: Undo) -> None:
        """Call cause, and return when all programs have seen the value."""
        self.wanted = value
        cause()
        self.done.get()


lasting, of_turn, seen = Pool(), Pool(), Arrivals()
threads = ThreadPoolExecutor(JOB["Programs"])


def fail() -> None:
    """Print the current exception, and end the process with all its threads."""
    traceback.print_exc()
    os._exit(1)


def expect(got: int, wanted: int) -> None:
    """Raise an error unless a result is right."""
    if got != wanted:
        message = f"the answer is {got} instead of {wanted}"
        raise ValueError(message)


def start_notify() -> Undo:
    """Start watchers or mirrors, and return a run: one change reaches all of them."""
    for _ in range(JOB["Programs"]):
        if JOB["Kind"] == "watch":
            lasting.open().watch(JOB["Key"], seen.listener())
        else:
            expect(lasting.open().mirror(JOB["Dir"], JOB["Key"], seen.listener()), JOB["Files"])
    writer, changes = lasting.open(), itertools.count()

    def run() -> None:
        value = f"{os.getpid()}-{next(changes)}"
        seen.wait(value, lambda: writer.set(JOB["Key"], value))

    return run


def start_names() -> Undo:
    """Start the callers, and return a run: all of them see a server come and go."""
    for _ in range(JOB["Programs"]):
        expect(lasting.open().discover(JOB["Service"], seen.listener()), JOB["Instances"])
    server, names = lasting.open(), itertools.count()

    def run() -> None:
        leave: list[Undo] = []
        seen.wait(str(JOB["Instances"] + 1), lambda: leave.append(server.register(JOB["Service"], f"new{next(names)}")))
        seen.wait(str(JOB["Instances"]), leave[0])

    return run


def start_starts() -> Undo:
    """Return a run: all programs start at once, and last until the end of the turn."""
    names = itertools.count()

    def start(_: int) -> None:
        program = of_turn.open()
        expect(program.mirror(JOB["Dir"], JOB["Key"], None), JOB["Files"])
        expect(program.discover(JOB["Service"], None), JOB["Instances"])
        of_turn.sessions.append(program.register(JOB["OwnService"], f"server{next(names)}"))

    return lambda: list(threads.map(start, range(JOB["Programs"])))


def start_locks() -> Undo:
    """Open the sessions, and return a run: each program takes and releases the lock several times."""
    lockers = [lasting.open().locker(JOB["Lock"]) for _ in range(JOB["Programs"])]
    lasting.sessions.extend(end for _, end in lockers)
    holders: list[object] = []

    def contend(take: Callable[[], Undo]) -> None:
        for _ in range(JOB["Each"]):
            release = take()
            holders.append(take)
            os.sched_yield()  # lets a second holder run
            expect(len(holders), 1)
            holders.pop()
            release()

    return lambda: list(threads.map(contend, [take for take, _ in lockers]))


def start_counter() -> Undo:
    """Return a run: each program increments the file several times."""
    programs = [lasting.open() for _ in range(JOB["Programs"])]
    for program in programs:
        program.set(JOB["Key"], "0")
    totals = itertools.count(JOB["Programs"] * JOB["Each"], JOB["Programs"] * JOB["Each"])

    def count(program: Program) -> int:
        return max(program.increment(JOB["Key"]) for _ in range(JOB["Each"]))

    return lambda: expect(max(threads.map(count, programs)), next(totals))


def start_list() -> Undo:
    """Return a run: a program reads all files."""
    program = lasting.open()
    return lambda: expect(program.list(JOB["Dir"]), JOB["Files"] * VALUE_BYTES)


def main() -> None:
    """Start the job's programs, and answer the benchmark's requests."""
    starters = {
        "watch": start_notify,
        "mirror": start_notify,
        "names": start_names,
        "start": start_starts,
        "lock": start_locks,
        "counter": start_counter,
        "list": start_list,
    }
    requests = {"run": starters[JOB["Kind"]](), "end": of_turn.close_all}
    os.write(1, b"0\n")
    for line in sys.stdin:
        begun = time.perf_counter()
        requests[line.strip()]()
        os.write(1, b"%f\n" % ((time.perf_counter() - begun) * 1000))
    lasting.close_all()


if __name__ == "__main__":
    main()
    os._exit(0)  # gRPC's threads can crash an interpreter that shuts down
