"""Lets a check decide which node gets a request."""

import doozer


async def _skip_survey(_: float) -> None:
    pass


def begin_at_first(db: doozer.Client) -> None:
    """Let the next request begin with the first address. The client probes no node."""
    db.nodes.choice.first = 0
    vars(db.nodes.choice).update(prepare=_skip_survey, look_around=lambda: None)
