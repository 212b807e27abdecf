"""Finds the leader of the cluster, where a call needs no forwarding.

It scouts only the routes of the program's endpoints, one at a time, while the current session continues.
"""

import asyncio
import random
from collections.abc import Awaitable, Callable

from .._clock import now
from .._options import Settings
from .routes import Route, Routes
from .tasks import Result

SEARCH_PAUSE = 60


class LeaderSearch:
    def __init__(self, settings: Settings, routes: Routes) -> None:
        self._settings, self._routes = settings, routes
        self._node_ids: dict[Route, str] = {}
        self._leader, self._term = "", 0
        self._is_named = asyncio.Event()
        self._searched: dict[tuple[str, int | None], float] = {}
        """When a search has ended, by leader and term. None stands for all terms."""

    def note_node(self, route: Route, node_id: str) -> None:
        current = self._routes.current()
        self._node_ids = {key: each for key, each in self._node_ids.items() if key in current} | {route: node_id}

    def note_leader(self, leader: str, term: int) -> None:
        """Takes the `leader_id` of a welcome or a renewal, which is empty if the client shall stay."""
        self._leader, self._term = leader, term
        if leader and self._settings.follow_leader:
            self._is_named.set()

    async def run(self, scout: Callable[[Route, str], Awaitable[Result | None]]) -> Result:
        """Returns the result of the first scout that has reached the leader."""
        while True:
            await self._is_named.wait()
            self._is_named.clear()
            leader, term = self._leader, self._term
            self._searched = {key: at for key, at in self._searched.items() if now() - at < SEARCH_PAUSE}
            if not leader or (leader, term) in self._searched or (leader, None) in self._searched:
                continue
            await self._routes.refresh()
            await asyncio.sleep(random.uniform(0, min(self._settings.ttl / 3, 1)))  # Clients must not all move at once.
            routes = self._routes.current()
            for route in [one for node_id in (leader, None) for one in routes if self._node_ids.get(one) == node_id]:
                if self._leader == leader and (found := await scout(route, leader)):
                    # Two nodes may name each other, and a leader may drop each session. The client then stays.
                    self._searched[leader, term] = now()
                    return found
            # The first look-up of a name may still bring the leader.
            if self._leader == leader and all(one.address or now() > one.way.name.overdue_at for one in routes):
                self._searched[leader, None] = now()
