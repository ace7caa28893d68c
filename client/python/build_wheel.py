"""Builds the package for pip (PEP 517). It needs only the standard library, so that an installation works without a network."""

from __future__ import annotations

import base64
import hashlib
import io
import re
import tarfile
import zipfile
from pathlib import Path

ROOT = Path(__file__).parent


def _read_project() -> dict[str, str]:
    """Return the keys of pyproject.toml whose values are text. Python has a reader for that format only since 3.11."""
    return dict(re.findall(r'^([\w-]+) = "(.*)"$', (ROOT / "pyproject.toml").read_text(encoding="utf-8"), re.M))


def _metadata() -> str:
    project = _read_project()
    headers = {
        "Metadata-Version": "2.1",
        "Name": project["name"],
        "Version": project["version"],
        "Summary": project["description"],
        "Home-page": project["Homepage"],
        "License": project["license"],
        "Requires-Python": project["requires-python"],
        "Description-Content-Type": "text/markdown",
    }
    lines = [f"{name}: {value}" for name, value in headers.items()]
    return "\n".join([*lines, "", (ROOT / "README.md").read_text(encoding="utf-8")])


def _full_name() -> str:
    project = _read_project()
    return project["name"].replace("-", "_") + "-" + project["version"]


def _license() -> dict[str, bytes]:
    """Return the license by its file name. It is in this folder of a released source, and at the top of the repository."""
    found = [file for file in (ROOT / "LICENSE", ROOT / ".." / ".." / "LICENSE") if file.is_file()]
    return {"LICENSE": found[0].read_bytes()} if found else {}


def _write_wheel(folder: str, files: dict[str, bytes]) -> str:
    name = _full_name()
    files = {
        **files,
        **{f"{name}.dist-info/{path}": content for path, content in _license().items()},
        f"{name}.dist-info/METADATA": _metadata().encode(),
        f"{name}.dist-info/WHEEL": b"Wheel-Version: 1.0\nGenerator: doozer\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    }
    record = ""
    for path, content in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=").decode()
        record += f"{path},sha256={digest},{len(content)}\n"
    files[f"{name}.dist-info/RECORD"] = f"{record}{name}.dist-info/RECORD,,\n".encode()
    wheel = f"{name}-py3-none-any.whl"
    with zipfile.ZipFile(Path(folder, wheel), "w", zipfile.ZIP_DEFLATED) as archive:
        for path, content in files.items():
            entry = zipfile.ZipInfo(path)  # with a fixed time, so that builds of the same source are identical
            entry.external_attr = 0o100644 << 16
            archive.writestr(entry, content, zipfile.ZIP_DEFLATED)
    return wheel


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Write a wheel, and return its name."""
    source = sorted((ROOT / "src" / "doozer").iterdir())
    return _write_wheel(wheel_directory, {f"doozer/{file.name}": file.read_bytes() for file in source if file.is_file()})


def build_editable(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    """Write a wheel that refers to the source, for pip install -e."""
    return _write_wheel(wheel_directory, {"doozer_client.pth": f"{(ROOT / 'src').resolve()}\n".encode()})


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    """Write an archive of the source, and return its name."""
    name = _full_name()
    files = [ROOT / "pyproject.toml", ROOT / "README.md", Path(__file__), *sorted((ROOT / "src" / "doozer").iterdir())]
    with tarfile.open(Path(sdist_directory, name + ".tar.gz"), "w:gz") as archive:
        for file in files:
            if file.is_file():
                archive.add(file, f"{name}/{file.resolve().relative_to(ROOT.resolve())}")
        for path, content in {"PKG-INFO": _metadata().encode(), **_license()}.items():
            info = tarfile.TarInfo(f"{name}/{path}")
            info.size = len(content)
            archive.addfile(info, io.BytesIO(content))
    return name + ".tar.gz"
