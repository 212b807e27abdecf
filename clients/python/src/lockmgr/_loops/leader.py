"""`run_as_leader`: campaigns, runs the work, resigns, and begins again (S5)."""

import math
from functools import partial

from .._options import CampaignOptions, Metadata, name_in
from .loop import Backoff, Loop, Turn
from .runtimes import Work


async def lead(
    loop: Loop, name: str, work: Work, value: Metadata, wait: float | None, options: CampaignOptions
) -> None:
    loop.runtime.check_work(work)
    wait = math.inf if wait is None else wait  # Also with a minimum hold.
    turn = Turn(
        name=name_in(name),
        new_request=partial(loop.client._candidacy, name, value, wait, options, is_block=True),
        # The program has limited the wait, so these end the loop.
        busy_codes=("LOCKED", "LOCK_DELAYED", "WAIT_TIMEOUT"),
        work=work,
        dismissal=loop.ending,
        backoff=Backoff(),
    )

    async def campaign() -> None:
        outcome = await loop.take(turn)
        await loop.runtime.wait(loop.ending, outcome.pause)

    async def repeat() -> None:
        # Each run has a new job. Otherwise it would inherit a thread's broken database connection, for example.
        while not loop.is_ending():
            await loop.runtime.wait(loop.spawn(name, campaign))

    await loop.run(name, repeat)
