"""The bridge's end of EDRI's own Router: its queue, and the pipe on which it copies events."""

import logging
from collections.abc import Callable, Iterator
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from typing import Any
from uuid import UUID, uuid4

from edri.dataclass.event import Event, shareable_events
from edri.events.edri import router

log = logging.getLogger(__package__)

# EDRI's control events inherit constructor arguments in a way that a type checker cannot follow.
control: Any = router


class LocalRouter:
    """Iterating blocks, and yields shareable events, SubscribedNew and LastEvents, in the Router's order."""

    def __init__(self, put: Callable[[Event], None]) -> None:
        self._put = put
        self._shared: set[type[Event]] = set()
        self._last: UUID | None = None  # the id of the last event that was yielded

    def __iter__(self) -> Iterator[Event]:
        while True:
            reader, writer = Pipe(duplex=False)
            try:
                with reader, writer:
                    for event in self._follow(reader, writer):
                        if type(event) in shareable_events:
                            self._last = event._id
                        yield event
            except EOFError, OSError:  # The Router drops a reader that falls too far behind.
                log.warning("EDRI's Router has closed the connector's pipe: asking for another")

    def _follow(self, reader: Connection, writer: Connection) -> Iterator[Event]:
        self._put(control.SubscribedExternal(pipe=writer))
        demands = reader.recv().response.demands
        writer.close()
        for request, classes in ((True, demands.requests), (False, demands.responses)):
            yield from (control.SubscribedNew(event=cls, request=request) for cls in classes)
        self._shared.clear()
        self._share()

        # The Router copies no event that it routed before this point, so we ask for its cache. Live
        # events that arrive before the cached events are in the cache too. The marker ends the wait if
        # the cache is empty.
        marker = uuid4()
        self._put(control.SendFrom(router_id=marker, key=self._last))
        self._put(control.LastEvents(router_id=marker))
        early: list[Event] | None = []
        while True:
            match event := _receive(reader):
                case router.SendFrom():
                    early, cached = None, event.response.event
                    if not (cached._switch and cached._switch.received):
                        yield cached
                case router.LastEvents() if event.router_id == marker:
                    yield from early or ()
                    early = None
                case router.SubscribedNew():
                    self._share()  # Receiving it may have imported more classes.
                    if event.event in shareable_events:
                        yield event
                case _ if early is not None and type(event) in shareable_events:
                    early.append(event)
                case _:
                    yield event

    def _share(self) -> None:
        """Asks for every shareable event, because edri.v1 does not tell which ones others want."""
        for cls in shareable_events - self._shared:
            self._shared.add(cls)
            for request in (True, False):
                self._put(control.SubscribeConnector(event=cls, request=request))


def _receive(reader: Connection) -> Event:
    while True:
        try:
            event: Event = reader.recv()
        except EOFError, OSError:
            raise
        except Exception:
            log.exception("skipped an event of EDRI's Router that cannot be read")
        else:
            return event
