"""The process that replaces EDRI's Connector, and its rules for forwarding events."""

import asyncio
import json
import logging
import multiprocessing
import os
import signal
import threading
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from multiprocessing.queues import Queue
from uuid import UUID

from edri.dataclass.event import Event, shareable_events
from edri.dataclass.response import ResponseStatus
from edri.events.edri.router import LastEvents, SubscribedNew

from .frames import (
    FAILURE,
    Frame,
    Types,
    complete,
    direction,
    expects_response,
    origin,
    to_bare_frame,
    to_event,
    to_failure,
    to_frame,
)
from .handled import Progress, install_probes
from .local import LocalRouter
from .session import Recent, Session
from .settings import Settings
from .values import MisfitError

log = logging.getLogger(__package__)

MAX_SEEN = 100_000  # events that are recognised if they come again
MAX_REQUESTS = 10_000  # requests that are retained for responses without data
DRAIN_SECONDS = 2.0  # the time to send the backlog at shutdown; EDRI kills a process after 15 s


class Connector(multiprocessing.Process):
    """Exchanges the shareable events of one EDRI Router with Fingerpost.

    It is used like EDRI's own Connector. The settings come from the environment, and router_id is the
    component's name unless FINGERPOST_NAME is set. The constructor and start may raise SetupError.
    """

    def __init__(self, router_queue: Queue[Event], router_id: UUID | None = None) -> None:
        super().__init__(name="FingerpostConnector")
        self.router_queue = router_queue
        self.router_id = router_id
        self._settings = Settings.from_environment(router_id)

    def start(self) -> None:
        self._types = Types(self._settings.dotted_types, shareable_events)
        install_probes()
        super().start()

    def quit(self) -> None:
        if self.is_alive():
            self.terminate()

    def run(self) -> None:
        self.router_queue.cancel_join_thread()  # At shutdown nobody reads the queue any more.
        asyncio.run(self._serve())

    async def _serve(self) -> None:
        loop, stop = asyncio.get_running_loop(), asyncio.Event()
        for number in (signal.SIGINT, signal.SIGTERM):
            loop.add_signal_handler(number, stop.set)
        bridge = Bridge(self._settings, self._types, self.router_queue.put)

        def read_local_router() -> None:
            with suppress(RuntimeError):  # The loop is closed.
                for event in LocalRouter(self.router_queue.put):
                    loop.call_soon_threadsafe(bridge.handle_local, event)

        threading.Thread(target=read_local_router, daemon=True).start()
        session = asyncio.create_task(bridge.session.run())
        # The connector of a killed application must end, or it would hold on to the component's name.
        # is_alive misses the parent's end while processes that were forked after this one live on.
        parent, parent_id = multiprocessing.parent_process(), os.getppid()
        while not stop.is_set() and parent and parent.is_alive() and os.getppid() == parent_id:
            with suppress(TimeoutError):
                await asyncio.wait_for(stop.wait(), 0.25)
        await bridge.session.drain(DRAIN_SECONDS)
        session.cancel()
        await asyncio.wait([session])


class Bridge:
    """Decides what crosses between EDRI's Router and the session. No event can make it raise."""

    def __init__(self, settings: Settings, types: Types, put: Callable[[Event], None]) -> None:
        self.session = Session(settings, self.handle_remote)
        self._name = settings.name
        self._types = types
        self._put = put
        self._seen = Recent[int](MAX_SEEN)
        self._requests = Recent[tuple[str, str]](MAX_REQUESTS)  # sent requests, keyed by type and id
        self._handled: set[type[Event]] = set()  # the request classes that this application handles
        self._progress = Progress(put)
        self.session.declare(
            {"op": "types", "ref": "the shareable types", "shareable": sorted(types.classes)}
        )

    def handle_local(self, event: Event) -> None:
        try:
            if isinstance(event, SubscribedNew):
                self._subscribe(event.event, "request" if event.request else "response")
            elif isinstance(event, LastEvents):
                self._progress.handle_marker(event)
            else:
                self._publish(event)
        except Exception as error:
            log.error("skipped an outgoing %s: %s", type(event).__name__, error)
            with suppress(Exception):
                self._fail_outgoing(event)

    def handle_remote(self, frame: Frame) -> None:
        if frame["op"] == "health_check":
            # The answer moves the point from which a restart replays, so it waits for the managers.
            self._progress.when_handled(partial(self._confirm, self.session.connection, frame["check"]))
        elif frame["op"] == "event":
            try:
                self._deliver(frame)
            except Exception as error:
                log.error("skipped an incoming %r with id %r: %s", frame["type"], frame["id"], error)
                with suppress(Exception):
                    self._fail_incoming(frame)

    def _confirm(self, connection: int, check: str) -> None:
        if connection == self.session.connection:
            self.session.tell({"op": "health", "check": check, "status": "OK"})

    def _learn(self, cls: type[Event]) -> str:
        """Returns the type of a class, which may have been imported since the start."""
        name = self._types.name(cls)
        if name not in self._types.classes:
            self.session.declare({"op": "types", "ref": f"the shareable type {name}", "shareable": [name]})
        self._types.add(cls)
        return name

    def _subscribe(self, cls: type[Event], way: str) -> None:
        name = self._learn(cls)
        if way == "request":
            self._handled.add(cls)
        frame = {"op": "subscribe", "type": name, "direction": way, "from_time": "restart"}
        self.session.declare({"ref": f"the subscription to {way}s of {name:.100}"} | frame)

    def _publish(self, event: Event) -> None:
        frame = to_frame(event, self._learn(type(event)), self._name)
        text = self.session.publish(frame)
        if event.response is not None and not event.has_response():
            self._requests.add((frame["type"], frame["id"]), text)

    def _deliver(self, frame: Frame) -> None:
        sender = origin(frame)
        if sender and sender[0] == self._name:  # EDRI's Router has delivered it already.
            return
        # A replayed event keeps its time, and one that a bridge sends again keeps its nonce.
        key = hash((frame["type"], frame["id"], direction(frame), sender or frame["time"]))
        if key in self._seen.texts:
            return
        self._seen.add(key)
        if frame["type"] not in self._types.classes:
            raise LookupError("this application has no shareable class of that name")
        if frame.get("response") and (text := self._requests.texts.get((frame["type"], frame["id"]))):
            frame = complete(frame, json.loads(text))
        self._put(to_event(frame, self._types.classes[frame["type"]]))
        self._progress.delivered += 1

    def _fail_outgoing(self, event: Event) -> None:
        """Fails the request behind an event that cannot be sent, so that its caller stops waiting."""
        if event.response is None or event._switch is None:
            return
        name = self._types.name(type(event))
        if not event.has_response() and type(event) not in self._handled:
            event.response.add_directive(FAILURE)
            event.response.set_status(ResponseStatus.FAILED)
            event._switch.received = True
            self._put(event)
        elif event.has_response() and hasattr(event._switch, "fingerpost"):
            event.remove_response()
            try:
                request = to_frame(event, name, self._name)
            except Exception:
                request = to_bare_frame(event, name)
            self._answer_failed(request)

    def _fail_incoming(self, frame: Frame) -> None:
        """Fails the request behind an event that cannot be decoded, so that its caller stops waiting."""
        cls = self._types.classes[frame["type"]]
        if not frame.get("response"):
            if expects_response(cls):
                self._answer_failed(frame)
        elif text := self._requests.texts.get((frame["type"], frame["id"])):
            self._put(to_event(to_failure(json.loads(text), self._name), cls))

    def _answer_failed(self, request: Frame) -> None:
        try:
            self.session.publish(to_failure(request, self._name))
        except MisfitError:  # It is too large. The caller's bridge has the request's data.
            self.session.publish(to_failure(request | {"data": None}, self._name))
