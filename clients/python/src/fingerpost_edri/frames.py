"""Maps EDRI's events to the event frames of edri.v1, and back."""

import copy
import importlib
import json
from collections.abc import Iterable, Iterator
from typing import Any
from uuid import NAMESPACE_OID, UUID, uuid4, uuid5

from edri.api.event_registry import ensure_populated
from edri.dataclass.directive import ResponseDirective
from edri.dataclass.directive.base import InternalServerErrorResponseDirective
from edri.dataclass.directive.html import RedirectResponseDirective
from edri.dataclass.event import ApiInfo, Event, SwitchInfo
from edri.dataclass.response import Response, ResponseStatus

from .notes import Notes, decode_noted, encode_noted
from .settings import SetupError
from .shapes import Builder, name_of
from .values import MisfitError, decode, encode

type Frame = dict[str, Any]

# A response may have any of EDRI's directives, even one that this application has not imported.
importlib.import_module("edri.dataclass.directive.http")

# The error that a caller gets. The reason is only logged, since the caller may be an outside HTTP client.
FAILURE = InternalServerErrorResponseDirective("a value cannot cross between the applications")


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
    return name_of(cls).replace(":", ".")


def dump(frame: Frame) -> bytes:
    """Returns the text of a frame in UTF-8. A lone surrogate becomes its JSON escape."""
    text = json.dumps(frame, separators=(",", ":"), allow_nan=False, ensure_ascii=False)
    return text.encode(errors="backslashreplace")


def direction(frame: Frame) -> str:
    return "response" if frame.get("response") else "request"


def to_frame(event: Event, type_name: str, app: str) -> Frame:
    """Returns the frame of an event. A response to a remote request has that request's id and context."""
    frame, notes = to_bare_frame(event, type_name), dict[str, Any]()
    frame["data"], notes["data"] = encode_noted(event, "data")
    if response := event.get_response():
        frame["response"], notes["response"] = _encode_response(response, type(event))
    return _sign(frame, app, notes)


def to_bare_frame(event: Event, type_name: str) -> Frame:
    """Returns a frame that has only the fields needed to route a response to its caller."""
    event_id, context = getattr(event._switch, "fingerpost", (str(event._id), {}))
    ours = {key: encode(v) for key, v in (("api", event._api), ("worker", event._worker)) if v is not None}
    return {"op": "event", "id": event_id, "type": type_name, "context": context | {"edri": ours}}


def to_failure(request: Frame, app: str) -> Frame:
    """Returns the response that tells a caller that its request or the answer cannot cross."""
    frame: Frame = {key: v for key, v in request.items() if key in ("op", "id", "type", "data", "context")}
    frame["response"] = {"status": "FAILED", "data": {}, "directives": [_encode_directive(FAILURE)[0]]}
    return _sign(frame, app, {"data": _notes(request).get("data")})


def complete(response: Frame, request: Frame) -> Frame:
    """Fills in a response's missing data and context from its request.

    If the response's data comes from the request, it also gets the request's notes.
    """
    frame = response | {part: request[part] for part in ("data", "context") if not response.get(part)}
    has_own_notes = origin(response) and response.get("data") is not None
    if has_own_notes or frame["data"] != request["data"]:
        return frame
    return _sign(frame, "", _notes(response) | {"data": _notes(request).get("data")})


def _sign(frame: Frame, app: str, notes: Notes) -> Frame:
    context = _member(frame, "context")
    ours = {key: item for key, item in _member(context, "edri").items() if key in ("api", "worker")}
    ours |= {"app": app, "for": _label(frame), "nonce": uuid4().hex}
    if notes := {part: note for part, note in notes.items() if note}:
        ours["types"] = notes
    return frame | {"context": context | {"edri": ours}}


def _notes(frame: Frame) -> Notes:
    return _member(frame["context"]["edri"], "types") if origin(frame) else {}


def to_event(frame: Frame, cls: type[Event]) -> Event:
    """Builds the event of a frame, marked so that EDRI's Router does not send it back."""
    notes = _notes(frame)
    event: Event = decode_noted(frame.get("data"), cls, _member(notes, "data"), "data")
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
        event.response = _decode_response(answer, _response_class(cls), _member(notes, "response"))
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


def expects_response(cls: type[Event]) -> bool:
    return isinstance(cls.__dataclass_fields__["response"].default_factory, type)


def _response_class(cls: type[Event]) -> type[Response]:
    factory = cls.__dataclass_fields__["response"].default_factory
    return factory if isinstance(factory, type) else Response


def _encode_response(response: Response, cls: type[Event]) -> tuple[Frame, Notes]:
    data, notes = encode_noted(response, "response.data")
    answer: Frame = {"status": response.get_status().name, "data": data}
    if type(response) is not _response_class(cls):
        notes["type"] = name_of(type(response))
    if directives := [_encode_directive(directive) for directive in response.get_directives()]:
        answer["directives"] = [member for member, _ in directives]
    if any(its for _, its in directives):
        notes["directives"] = [its for _, its in directives]
    return answer, notes


def _decode_response(answer: Frame, cls: type[Response], notes: Notes) -> Response:
    if "type" in notes:
        cls = Builder(cls).find(notes["type"])
    if not issubclass(cls, Response):
        raise MisfitError(f"response: {cls.__name__} is no response")
    response: Response = decode_noted(answer.get("data"), cls, notes, "response.data")
    directives = decode(answer.get("directives", []), list[dict[str, Any]], "response.directives")
    their_notes: list[Notes] = notes.get("directives") or [{}] * len(directives)
    for directive, its in zip(directives, their_notes, strict=True):
        response.add_directive(_decode_directive(directive, its))
    response.set_status(ResponseStatus[answer["status"]])
    return response


def _encode_directive(directive: ResponseDirective) -> tuple[Frame, Notes]:
    if isinstance(directive, RedirectResponseDirective):  # Its location may be an event class.
        ensure_populated()
        return {"type": RedirectResponseDirective.__name__, "data": {"location": directive.path}}, {}
    data, notes = encode_noted(directive, "response.directives")
    return {"type": type(directive).__name__, "data": data}, notes


def _decode_directive(member: Frame, notes: Notes) -> Any:
    name, where = member.get("type"), "response.directives"
    if name == RedirectResponseDirective.__name__:  # Its constructor does not follow its fields.
        return RedirectResponseDirective(decode(_member(member, "data").get("location"), str, where))
    for cls in _subclasses(ResponseDirective):
        if cls.__name__ == name:
            return decode_noted(member.get("data"), cls, notes, where)
    raise MisfitError(f"{where}: this application has no directive {name!r:.100}")


def _subclasses(cls: type[object]) -> Iterator[type]:
    for subclass in cls.__subclasses__():
        yield subclass
        yield from _subclasses(subclass)
