"""Finds out when the application's managers have handled the events that the bridge has delivered.

EDRI acknowledges no event. But a manager reads its pipe in order, so its answer to a HealthCheck
proves that it is past the events before it. EDRI's Router does not pass those answers on, so
install_probes wraps two of its methods.
"""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from typing import Any
from uuid import UUID, uuid4

from edri.abstract.manager.async_manager_base import AsyncManagerBase
from edri.abstract.manager.manager_priority_base import ManagerPriorityBase
from edri.config.setting import CACHE_TIMEOUT
from edri.dataclass.event import Event, shareable_events
from edri.router.health_checker import HealthChecker
from edri.router.router import Router

from .local import control


@dataclass
class Probe:
    """The state of one health check of the managers. It travels on a LastEvents event, the marker."""

    asked: set[str] = field(default_factory=set)
    answered: set[str] = field(default_factory=set)
    is_uncertain: bool = False  # A manager may still be busy with an event that it has read.


@cache
def install_probes() -> None:
    """Makes EDRI's Router send probes to the managers. It must run in the application's main process."""
    return_marker, record_answer = Router.last_events, HealthChecker.control_result

    def last_events(self: Router, event: Any) -> None:
        probe = getattr(event, "probe", None)
        if probe and not probe.answered:
            _ask_managers(self, event.router_id, probe)
        return_marker(self, event)

    def control_result(self: HealthChecker, event: Any) -> None:
        if not hasattr(event, "marker"):
            return record_answer(self, event)
        if record := self.statuses.get(event.response.name):  # A manager reports each exception once.
            record.exceptions.extend(event.response.exceptions)
        vitals = event.response.vitals
        if not (vitals and vitals.workers_pending):
            is_busy = bool(vitals and vitals.workers_running)
            self.router_queue.put(_marker(event.marker, Probe(set(), {event.manager}, is_busy)))

    Router.last_events = last_events  # type: ignore[method-assign]
    HealthChecker.control_result = control_result  # type: ignore[method-assign]


def _ask_managers(router: Router, marker: UUID, probe: Probe) -> None:
    targets = router.registry.targets
    pipes = {pipe for cls in shareable_events for way in (False, True) for pipe in targets(cls, response=way)}
    managers = {manager.name: manager for manager in router.health_checker.components}
    for name, pipe in router.registry.connections.items():
        if pipe not in pipes:
            continue
        manager = managers.get(name)
        # A check would overtake the events in a priority queue, and events that wait in a coroutine.
        is_listening = pipe in targets(control.HealthCheck, response=False)
        can_answer = is_listening and not isinstance(manager, ManagerPriorityBase)
        probe.is_uncertain |= not can_answer or isinstance(manager, AsyncManagerBase)
        if can_answer:
            check = control.HealthCheck()
            check.marker, check.manager = marker, name
            router.dispatcher.dispatch(pipe, check)
            probe.asked.add(name)


def _marker(marker: UUID, probe: Probe) -> Any:
    event = control.LastEvents(router_id=marker)
    event.probe = probe
    return event


class Progress:
    """The bridge's end of the probes. All methods run on the event loop."""

    def __init__(self, put: Callable[[Event], None]) -> None:
        self._put = put
        self._open: dict[UUID, tuple[Probe, Callable[[], None], int]] = {}  # the oldest first
        self._handled = 0
        self.delivered = 0  # The bridge counts its events here.

    def when_handled(self, then: Callable[[], None]) -> None:
        """Calls `then` once the events delivered so far are handled, unless a later probe finishes first."""
        if self._handled == self.delivered:
            return then()
        marker = uuid4()
        self._open[marker] = (Probe(), then, self.delivered)
        self._put(_marker(marker, Probe()))

    def handle_marker(self, event: Any) -> None:
        if event.router_id not in self._open:
            return
        probe, then, delivered = self._open[event.router_id]
        news = getattr(event, "probe", Probe())
        probe.asked |= news.asked
        probe.answered |= news.answered
        probe.is_uncertain |= news.is_uncertain
        if probe.asked - probe.answered:
            return
        while event.router_id in self._open:
            del self._open[next(iter(self._open))]

        def finish() -> None:
            self._handled = max(self._handled, delivered)
            then()

        # Without proof, confirm after CACHE_TIMEOUT, so a restart replays as much as EDRI's Connector would.
        asyncio.get_running_loop().call_later(CACHE_TIMEOUT if probe.is_uncertain else 0, finish)
