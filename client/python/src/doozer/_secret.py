"""Text and bytes that contain a secret.

Debuggers, pytest and error reporters show the repr of attributes, and of the local variables in a traceback. These types hide theirs.
"""

HIDDEN = "<hidden>"


class SecretText(str):
    """A str whose repr is hidden. The result of an operation on it is a plain str, so wrap that result again before you store it."""

    __slots__ = ()

    def __repr__(self) -> str:
        return HIDDEN


class SecretBytes(bytes):
    """The counterpart of SecretText for bytes."""

    __slots__ = ()

    def __repr__(self) -> str:
        return HIDDEN

    __str__ = __repr__
