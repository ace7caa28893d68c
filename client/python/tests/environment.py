"""Check where from_file looks for the cluster: python environment.py OPEN_URL SECURE_URL SECRET CA

The first node has no login. The second one has TLS, and needs the secret.
"""

from __future__ import annotations

import os
import sys
import tempfile
from pathlib import Path
from unittest import mock

import doozer

OPEN, SECURE, SECRET, CA = (argument.rstrip("/") for argument in sys.argv[1:])


def save(name: str, text: str, mode: int = 0o600) -> str:
    """Write a file in the home directory, and return its path."""
    path = Path(home, name)
    path.write_text(text, encoding="utf-8")
    path.chmod(mode)
    return str(path)


def connect(**variables: str) -> doozer.Client:
    """Return the client for an environment. The machine's own client file does not count."""
    only_at_home = mock.patch("os.path.lexists", lambda path: path.startswith(home) and os.path.exists(path))
    with only_at_home, mock.patch.dict(os.environ, {"HOME": home, **variables}, clear=True):
        return doozer.Client.from_file(timeout=60)


def reaches(url: str, **variables: str) -> None:
    """Check that an environment leads to one node, which accepts a write."""
    with connect(**variables) as db:
        assert db.nodes.addresses == [url], (variables, db.nodes.addresses)
        db.set("/python", "1")


def fails(says: str, **variables: str) -> None:
    """Check that an environment gives an error, which does not show the secret."""
    try:
        connect(**variables)
    except (OSError, ValueError) as why:
        assert says in str(why) and SECRET not in str(why), why
    else:
        raise AssertionError(f"{variables} gives no error")


with tempfile.TemporaryDirectory(dir="/tmp") as home:  # TMPDIR may be private
    Path(home).chmod(0o755)
    fails("there is no client file")  # programs catch this error, and then connect in another way

    reaches(OPEN, DOOZER_URI=OPEN)
    reaches(OPEN, DOOZER_URI=f'"127.0.0.1:1, {OPEN}"\n', DOOZER_CLIENT_FILE="")
    fails("add the web address of a node, as in 127.0.0.1:8046,http://127.0.0.1:8080, or set DOOZER_CLIENT_FILE", DOOZER_URI="127.0.0.1:1")

    secure = {"DOOZER_URI": SECURE, "DOOZER_TLSCA": CA}
    reaches(SECURE, **secure, DOOZER_RWSECRET=SECRET, DOOZER_ROSECRET="another one")
    reaches(SECURE, **secure, DOOZER_USER_FILE=save("secret", SECRET + "\n"), DOOZER_RWSECRET="another one")
    fails("open to all users", **secure, DOOZER_USER_FILE=save("public", SECRET, 0o644))
    fails("has no secret", **secure, DOOZER_USER_FILE=save("empty", "\n"))
    fails("DOOZER_USER_FILE has to name a file", **secure, DOOZER_USER_FILE=SECRET)
    fails("DOOZER_TLSCA cannot be used", DOOZER_URI=SECURE, DOOZER_TLSCA=save("no-ca", "text"))
    fails("begin with https://", DOOZER_URI=OPEN, DOOZER_TLSCA=CA)

    plain = f"urls = {OPEN}\ntls = false\n"
    reaches(OPEN, DOOZER_CLIENT_FILE=save("plain", plain, 0o644), DOOZER_URI=OPEN, DOOZER_USER=SECRET)
    reaches(OPEN, DOOZER_CLIENT_FILE=save("plain", plain + "secret =\n"))
    fails("open to all users", DOOZER_CLIENT_FILE=save("plain", f"{plain}secret = {SECRET}\n", 0o644))
    Path(home).chmod(0o700)
    reaches(SECURE, **secure, DOOZER_USER_FILE=save("public", SECRET, 0o644))
    fails("No such file", DOOZER_CLIENT_FILE=home + "/missing", DOOZER_URI=OPEN)

    save(".doozer-client", f"urls = {SECURE}\nsecret = {SECRET}\n{Path(CA).read_text(encoding='utf-8')}")
    reaches(SECURE)
    reaches(OPEN, DOOZER_URI=OPEN)

    # The secret of a default file is no fallback for the program's own one, not even after a reload.
    with connect(DOOZER_ROSECRET="another one") as refused:
        save(".doozer-client", Path(home, ".doozer-client").read_text(encoding="utf-8") + "# refreshed\n")
        try:
            refused.set("/python", "2")
        except doozer.Denied:
            pass
        else:
            raise AssertionError("the client has used the secret of the default file")
print("all is well")
