"""The copy of a mirror in a file, with which a program can start while the cluster is down. doc/proto.md describes the format."""

from __future__ import annotations

import base64
import contextlib
import json
import logging
import os
import re
import tempfile
import threading
import time
from collections.abc import Collection
from datetime import datetime
from typing import Any, Callable, NamedTuple, Union

from ._client import BaseClient, File, InstanceFile, file_of
from ._errors import Denied, NotFound
from ._runtime import Flag, Job

log = logging.getLogger(__package__)

FilePath = Union[str, "os.PathLike[str]"]

VERSION = 1
PAUSE = 1.0  # the shortest pause between two writes of a copy, in seconds
BUSY_PART = 0.1  # the largest share of the time that a mirror spends on writing its copy
ABANDONED = 60.0  # A copy that was written within this many seconds counts as kept up to date by another process.
LEFT_OVER = 600.0  # A temporary file that is this many seconds old belongs to no running process, and is deleted.

_BEFORE_TIME = b'{"version":%d,"time":"' % VERSION
_START = re.compile(rb'{"version":[0-9]+,"time":"')  # matches the start of every saved copy, after white space is removed
# matches an RFC 3339 time, and drops its fraction, which Python before 3.11 cannot always parse.
_TIME = re.compile(r"(.{19})(?:\.[0-9]+)?(Z|[+-].{5})")


class Owner(NamedTuple):
    """Identifies the mirror that a saved copy belongs to. A mirror never loads the copy of another glob, user or cluster."""

    addresses: list[str]
    glob: str
    user: str


class Saved(NamedTuple):
    """The content of a saved copy: the files of a mirror at one revision."""

    files: Collection[File]
    rev: int
    confirmed: float  # the wall-clock time at which a node last confirmed that the files were current
    cluster: str  # the id of the files' cluster, from read_cluster; empty if unknown


async def read_cluster(client: BaseClient, rev: int, timeout: float | None) -> str:
    """Return the cluster's original id, which recoveries do not change, as read at the revision rev.

    Return "" if the nodes do not reveal it.
    """
    for path in ("/ctl/recovery/begun", "/ctl/id"):
        with contextlib.suppress(NotFound, Denied):
            answer = await client._nodes.ask("GET", "/v1/files" + path, {"rev": rev}, timeout=timeout or client.timeout)
            return answer.body.decode(errors="replace").partition(" ")[0]
    return ""


def resolve_path(save: FilePath) -> str:
    """Return the absolute path for a saved copy, so that it stays valid when the program changes its working directory.

    Raise an error if no regular file can be written at that path.
    """
    if not isinstance(save, (str, os.PathLike)):
        raise TypeError(f"save is the path of a file, not {type(save).__name__}")
    path = os.path.realpath(save)  # Resolve symbolic links, so that the rename of a new copy does not replace a link.
    if not os.path.isdir(folder := os.path.dirname(path)):
        raise ValueError(f"the copy cannot be saved as {path}: there is no directory {folder}")
    if os.path.exists(path) and not os.path.isfile(path):
        raise ValueError(f"the copy cannot be saved as {path}: that is not a regular file")
    return path


class CopyFile:
    """The file that holds a saved copy. All of its methods block.

    When the mirror's files change, the whole file is replaced. Only the time of the latest confirmation is overwritten in place, which
    keeps the copy's age correct at little cost. That time has a fixed length and lies in the first sector, which a disk writes atomically.
    """

    def __init__(self, path: str, owner: Owner) -> None:
        self.path, self._owner = path, owner
        self._folder, name = os.path.split(path)
        self._prefix = f".{name}.doozer-"  # the start of the names of this copy's temporary files
        self._lock = threading.Lock()  # guards the file
        self.is_refused = False  # true from a call of discard until the mirror has read the files again

    def _after_time(self, saved: Saved) -> bytes:
        fields = {"rev": saved.rev, **self._owner._asdict(), "cluster": saved.cluster}
        return b'",' + json.dumps(fields, separators=(",", ":"))[1:-1].encode() + b',"files":['

    def _is_other_file(self) -> bool:
        """Return whether the path holds some other file, which is neither a saved copy nor a truncated one."""
        with contextlib.suppress(FileNotFoundError), open(self.path, "rb") as file:
            start = b"".join(file.read(512).split())
            return not (_START.match(start) or _BEFORE_TIME.startswith(start))
        return False

    def _has_files_of_other(self, cluster: str) -> bool:
        with contextlib.suppress(FileNotFoundError, ValueError), open(self.path, "rb") as file:
            told = json.load(file)
            return bool(told.get("files") and cluster and told.get("cluster", "") not in ("", cluster))
        return False

    def write(self, saved: Saved) -> None:
        """Replace the file with a new copy.

        Raise FileExistsError if the file is not a saved copy, or if an empty copy would replace the files of another cluster.
        """
        with self._lock:
            if self.is_refused:
                return
            if self._is_other_file():
                raise FileExistsError("that file is no saved copy: name another one, or delete it")
            if not saved.files and self._has_files_of_other(saved.cluster):
                raise FileExistsError("it has the files of another cluster, and this cluster has none: delete it if that is right")
            self._delete_leftovers(LEFT_OVER)
            # mkstemp uses the mode 0600, so the copy is private.
            number, temporary = tempfile.mkstemp(prefix=self._prefix, dir=self._folder)
            try:
                with open(number, "wb") as out:
                    out.write(_BEFORE_TIME + _time_text(saved.confirmed) + self._after_time(saved))
                    out.writelines((b",\n" if index else b"\n") + _file_text(file) for index, file in enumerate(saved.files))
                    out.write(b"]}\n")
                    out.flush()
                    os.fsync(number)
                os.replace(temporary, self.path)
            except BaseException:
                with contextlib.suppress(OSError):
                    os.remove(temporary)
                raise
            self._sync_folder()

    def stamp(self, saved: Saved) -> bool:
        """Update only the time in the file, if the file holds the revision of saved.

        Return False if the caller has to write the whole copy: the file is missing, or it holds another revision and no other process keeps
        it.
        """
        text, after = _time_text(saved.confirmed), self._after_time(saved)
        with self._lock, contextlib.suppress(FileNotFoundError), open(self.path, "r+b", buffering=0) as file:
            head = file.read(len(_BEFORE_TIME + text + after))
            if not (head.startswith(_BEFORE_TIME) and head.endswith(after)):
                # Another process, such as a worker of the same server, may be keeping the file.
                return time.time() - os.fstat(file.fileno()).st_mtime < ABANDONED
            file.seek(len(_BEFORE_TIME))
            file.write(text)
            return True
        return False

    def read(self, cluster: str) -> Saved:
        """Return the saved copy, or raise OSError or ValueError. cluster is the id of the cluster that has answered, or "" if none has."""
        with open(self.path, "rb") as file:
            if os.name == "posix" and _others_can_write(os.fstat(file.fileno())):
                raise ValueError(f"other users can write {self.path}")
            text = file.read()
        try:
            return _parse(json.loads(text), self._owner, cluster)
        except (KeyError, TypeError, AttributeError, json.JSONDecodeError, UnicodeError, RecursionError):
            raise ValueError(f"{self.path} is damaged, or no copy of a mirror") from None
        except ValueError as why:
            raise ValueError(f"{self.path}: {why}") from None

    def _is_of_other(self, cluster: str) -> bool:
        """Return whether the copy is known to be from another cluster."""
        with contextlib.suppress(OSError, ValueError, AttributeError), open(self.path, "rb") as file:
            return bool(cluster) and json.load(file).get("cluster", "") not in ("", cluster)
        return False

    def discard(self, refusing: str) -> None:
        """Delete the copy, and stop writing it, because the cluster with the id refusing has denied the user access.

        A copy from another cluster stays, because the refusing cluster may be a new, empty one that has no users yet.
        """
        with self._lock:
            if self._is_of_other(refusing):
                return
            self.is_refused = True
        self.delete()

    def delete(self) -> None:
        """Delete the saved copy and its temporary files. A file that is not a saved copy stays."""
        with self._lock:
            self._delete_leftovers(0)
            if self._is_other_file():
                return
            try:
                os.remove(self.path)
            except FileNotFoundError:
                return
            except PermissionError:  # The directory is not writable, so empty the file instead.
                os.truncate(self.path, 0)
            self._sync_folder()

    def _delete_leftovers(self, age: float) -> None:
        """Delete this copy's temporary files that are at least age seconds old. Killed processes leave such files behind."""
        with contextlib.suppress(OSError), os.scandir(self._folder) as entries:
            for entry in entries:
                if entry.name.startswith(self._prefix) and (age == 0 or time.time() - entry.stat().st_mtime >= age):
                    os.remove(entry.path)

    def _sync_folder(self) -> None:
        with contextlib.suppress(OSError):  # Some systems cannot sync a directory.
            folder = os.open(self._folder, os.O_RDONLY)
            try:
                os.fsync(folder)
            finally:
                os.close(folder)


def _others_can_write(status: os.stat_result) -> bool:
    """Return whether another user could have written a file.

    The groups of this process are trusted, because Kubernetes lets a pod's fsGroup write all files of a volume.
    """
    others = 0o002 if status.st_gid in (os.getegid(), *os.getgroups()) else 0o022
    return bool(status.st_mode & others) or status.st_uid not in (0, os.geteuid())


def _time_text(seconds: float) -> bytes:
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds)).encode()


def _file_text(file: File) -> bytes:
    try:
        value = {"value": file.value.decode()}
    except UnicodeDecodeError:
        value = {"base64": base64.b64encode(file.value).decode()}
    instance = {"instance": file.instance} if isinstance(file, InstanceFile) else {}
    return json.dumps({"path": file.path, "rev": file.rev, **value, **instance}, separators=(",", ":")).encode()


def _parse(told: dict[str, Any], owner: Owner, cluster: str) -> Saved:
    if told["version"] != VERSION:
        raise ValueError(f"it has version {told['version']!r}, and this client reads version {VERSION}")
    saved_from = str(told.get("cluster", ""))
    if set(owner.addresses).isdisjoint(told["addresses"]) and not (cluster and cluster == saved_from):
        raise ValueError("it was saved with other addresses")
    for name, value in (("glob", owner.glob), ("user", owner.user)):
        if told[name] != value:
            raise ValueError(f"it was saved with another {name}")
    found = _TIME.fullmatch(told["time"])
    if found is None:
        raise ValueError("it has no valid time")
    confirmed = datetime.fromisoformat(found[1] + found[2].replace("Z", "+00:00")).timestamp()
    if not isinstance(told["files"], list) or not isinstance(told["rev"], int):
        raise TypeError("no files, or no revision")
    return Saved([_parse_file(file) for file in told["files"]], told["rev"], confirmed, saved_from)


def _parse_file(told: dict[str, Any]) -> File:
    if not told["path"].startswith("/") or not isinstance(told["rev"], int):
        raise TypeError("no path, or no revision")
    value = base64.b64decode(told["base64"], validate=True) if "base64" in told else told["value"].encode()
    return file_of(told["path"], value, told["rev"], told.get("instance"))


class Saver:
    """Keeps the saved copy of a mirror up to date. It has its own job, so a slow or full disk neither delays nor ends the mirror."""

    def __init__(self, path: str, client: BaseClient, glob: str, snapshot: Callable[[], Saved]) -> None:
        self._file = CopyFile(path, Owner(client._nodes.addresses, glob, client._nodes.user))
        self._client, self._runtime, self._snapshot = client, client._runtime, snapshot
        self._wake, self._closed = Flag(self._runtime), Flag(self._runtime)
        self._job: Job | None = None
        self._has_changed = False  # true if the mirror has changes that are not saved yet
        self._rev, self._confirmed = 0, 0.0  # the revision and the confirmation time of the copy on disk
        self._must_delete = False  # true if the copy on disk has to be deleted, because it may hold files that the user can no longer read
        self._withheld = False  # true if the mirror itself may hold files that the user can no longer read, so that nothing is saved
        self._fails = False  # true if the latest write has failed, and that failure has been logged

    async def load(self, cluster: str) -> Saved:
        """Return the saved files. See CopyFile.read."""
        return await self._runtime.offload(lambda: self._file.read(cluster))

    async def begin(self, is_current: bool) -> None:
        """Start the background job. If is_current says that the mirror's files come from a node, save them first."""
        self._has_changed = is_current
        if is_current:
            await self._runtime.finish(self._save())
        else:
            _, self._rev, self._confirmed, _ = self._snapshot()
        try:
            self._job = self._runtime.spawn(self._run(), "doozer-saver")
        except BaseException:
            await self.close()
            raise

    def note(self, has_changed: bool) -> None:
        """Schedule a save. has_changed says that the files have changed. Otherwise only their confirmation time has."""
        if has_changed:
            self._has_changed, self._withheld, self._file.is_refused = True, False, False
        self._wake.set()

    def withdraw(self) -> None:
        """Delete the saved copy, and write no new one until the mirror's files have changed."""
        self._withheld, self._must_delete = True, True
        self._wake.set()

    async def _run(self) -> None:
        try:
            while not self._closed.is_set:
                await self._wake.wait()
                self._wake.clear()
                begun = time.monotonic()
                await self._runtime.finish(self._save())
                await self._closed.wait(max(PAUSE, (time.monotonic() - begun) / BUSY_PART))
        finally:
            await self._runtime.finish(self._save())

    async def _save(self) -> None:
        has_changed, self._has_changed = self._has_changed, False
        must_delete, self._must_delete = self._must_delete, False
        withheld, saved = self._withheld, self._snapshot()
        has_changed |= saved.rev != self._rev  # The mirror may have changed without having called note yet.
        if not has_changed and not must_delete and saved.confirmed == self._confirmed:
            return

        def write() -> None:
            if must_delete:
                self._file.delete()
            if not withheld and (has_changed or not self._file.stamp(saved)):
                self._file.write(saved)

        try:
            await self._runtime.offload(write)
        except OSError as why:
            if not self._fails:
                log.warning("the copy of a mirror is not saved as %s: %s", self._file.path, why)
            self._fails = True
            if must_delete:
                self._must_delete = True
            self._has_changed = True
            self._wake.set()
        else:
            self._rev, self._confirmed, self._fails = saved.rev, saved.confirmed, False

    async def discard(self, refusing: str) -> None:
        """Delete the file, and write no new one until the mirror's files have changed. See CopyFile.discard."""
        try:
            await self._runtime.finish(self._runtime.offload(lambda: self._file.discard(refusing)))
        except OSError as why:
            log.error("a node has refused the user, but the saved copy %s cannot be deleted: %s", self._file.path, why)

    async def close(self) -> None:
        """Save any unsaved changes, and end the job.

        This waits for at most the client's timeout. The disk can hang, or the caller can be a signal handler that has interrupted a read of
        the mirror, and that read holds a lock that the job needs.
        """
        self._closed.set()
        self._wake.set()
        if self._job is not None:
            await self._job.join(self._client.timeout)
