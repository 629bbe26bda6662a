"""Maps EDRI's events to the event frames of edri.v1, and back."""

import copy
import importlib
import json
from collections.abc import Iterable, Iterator
from typing import Any
from uuid import NAMESPACE_OID, UUID, uuid4, uuid5

from edri.api.event_registry import ensure_populated
from edri.dataclass.directive import ResponseDirective
from edri.dataclass.directive.html import RedirectResponseDirective
from edri.dataclass.event import ApiInfo, Event, SwitchInfo
from edri.dataclass.response import Response, ResponseStatus

from .settings import SetupError
from .values import MisfitError, decode, encode

type Frame = dict[str, Any]

# A response may have any of EDRI's directives, even one that this application has not imported.
importlib.import_module("edri.dataclass.directive.base")
importlib.import_module("edri.dataclass.directive.http")


class Types:
    """The shareable event classes, by their type in edri.v1."""

    def __init__(self, dotted: bool, classes: Iterable[type[Event]]) -> None:
        self._dotted = dotted
        self.classes: dict[str, type[Event]] = {}
        for cls in classes:
            self.add(cls)

    def name(self, cls: type[Event]) -> str:
        return _dotted_name(cls) if self._dotted else cls.__name__

    def add(self, cls: type[Event]) -> None:
        known = self.classes.setdefault(self.name(cls), cls)
        if _dotted_name(known) != _dotted_name(cls):
            raise SetupError(
                f"the shareable classes {_dotted_name(known)} and {_dotted_name(cls)} have the same name: "
                "set FINGERPOST_TYPES=dotted for all applications"
            )


def _dotted_name(cls: type) -> str:
    module = "__main__" if cls.__module__ == "__mp_main__" else cls.__module__  # its name after a spawn
    return f"{module}.{cls.__qualname__}"


def dump(frame: Frame) -> str:
    """Returns the text of a frame. It is ASCII, so its length is its size in bytes."""
    return json.dumps(frame, separators=(",", ":"), allow_nan=False)


def direction(frame: Frame) -> str:
    return "response" if frame.get("response") else "request"


def to_frame(event: Event, type_name: str, app: str) -> Frame:
    """Returns the frame of an event. A response to a remote request has that request's id and context."""
    event_id, context = getattr(event._switch, "fingerpost", (str(event._id), {}))
    frame: Frame = {"op": "event", "id": event_id, "type": type_name, "data": encode(event)}
    if response := event.get_response():
        frame["response"] = {"status": response.get_status().name, "data": encode(response)}
        if directives := response.get_directives():
            frame["response"]["directives"] = [_encode_directive(directive) for directive in directives]
    ours = {"app": app, "for": _label(frame), "nonce": uuid4().hex}
    ours |= {key: encode(v) for key, v in (("api", event._api), ("worker", event._worker)) if v is not None}
    frame["context"] = context | {"edri": ours}
    return frame


def to_event(frame: Frame, cls: type[Event]) -> Event:
    """Builds the event of a frame, marked so that EDRI's Router does not send it back."""
    event: Event = decode({} if frame.get("data") is None else frame["data"], cls, "data")
    try:
        event._id = UUID(frame["id"])  # By this id EDRI finds the client or worker that waits.
    except ValueError:
        event._id = uuid5(NAMESPACE_OID, ascii(frame["id"]))
    context = _member(frame, "context")
    event._api = decode(_member(context, "edri").get("api"), ApiInfo | None, "context.edri.api")
    event._worker = decode(_member(context, "edri").get("worker"), str | None, "context.edri.worker")
    event._switch = SwitchInfo(received=True)
    # A plain attribute stays with the event in every process, also in one without this package.
    vars(event._switch)["fingerpost"] = (frame["id"], context)
    if answer := frame.get("response"):
        event.response = _decode_response(
            answer, Response if event.response is None else type(event.response)
        )
    # An object that cannot be rebuilt from its state, or is nested too deeply, would end EDRI's Router
    # on its way through the queue. A deep copy takes the same steps, and fails here instead.
    return copy.deepcopy(event)


def origin(frame: Frame) -> tuple[str, str] | None:
    """Returns the application whose bridge made a frame and the frame's nonce, or None for other senders.

    Other senders may copy a context into their own events, so the context says which event it is for.
    """
    ours = _member(_member(frame, "context"), "edri")
    return (str(ours.get("app")), str(ours.get("nonce"))) if ours.get("for") == _label(frame) else None


def _label(frame: Frame) -> str:
    return f"{direction(frame)}/{frame['type']}/{frame['id']}"


def _member(parent: Frame, name: str) -> Frame:
    value = parent.get(name)
    return value if isinstance(value, dict) else {}


def _decode_response(answer: Frame, cls: type[Response]) -> Response:
    response: Response = decode({} if answer.get("data") is None else answer["data"], cls, "response.data")
    for directive in decode(answer.get("directives", []), list[dict[str, Any]], "response.directives"):
        response.add_directive(_decode_directive(directive))
    response.set_status(ResponseStatus[answer["status"]])
    return response


def _encode_directive(directive: ResponseDirective) -> Frame:
    if isinstance(directive, RedirectResponseDirective):  # Its location may be an event class.
        ensure_populated()
        return {"type": RedirectResponseDirective.__name__, "data": {"location": directive.path}}
    return {"type": type(directive).__name__, "data": encode(directive)}


def _decode_directive(member: Frame) -> Any:
    name, where = member.get("type"), "response.directives"
    if name == RedirectResponseDirective.__name__:  # Its constructor does not follow its fields.
        return RedirectResponseDirective(decode(_member(member, "data").get("location"), str, where))
    for cls in _subclasses(ResponseDirective):
        if cls.__name__ == name:
            return decode(member.get("data", {}), cls, where)
    raise MisfitError(f"{where}: this application has no directive {name!r:.100}")


def _subclasses(cls: type[object]) -> Iterator[type]:
    for subclass in cls.__subclasses__():
        yield subclass
        yield from _subclasses(subclass)
