"""Describes a value's type where its JSON and its type hint are not enough, and rebuilds the value.

The description is called a shape. It is None for a value that JSON represents exactly. Any other
shape is an object: "type" names the class, and the other members hold the shapes of the parts and
the state that the JSON lacks.

A name is looked up among the classes that are imported already. It must be a dataclass, an enum, a
pydantic model or a class in _STANDARD (or a subclass). The class's own __init__ is not run.
"""

import dataclasses
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Iterator
from datetime import date, datetime, time, timedelta, timezone, tzinfo
from enum import Enum
from functools import cached_property
from math import isfinite
from pathlib import PosixPath, PurePosixPath, PureWindowsPath, WindowsPath
from types import NoneType
from typing import Any, get_args, get_origin
from zoneinfo import ZoneInfo

import pytz

from .values import TEXTS, MisfitError, decode, encode, hints_of, is_model, is_url, members_of

type Shape = dict[str, Any] | None

_MUTABLE = (list, set, deque, bytearray, dict, OrderedDict, defaultdict, Counter)
_IMMUTABLE = (int, float, str, bytes, tuple, frozenset, range, date, datetime, time, timedelta)
_PATHS = (PosixPath, WindowsPath, PurePosixPath, PureWindowsPath)
_STANDARD: dict[str, Any] = {cls.__name__: cls for cls in (*_MUTABLE, *_IMMUTABLE, *_PATHS, *TEXTS)}
_EXACT_DAYS = 50_000  # Beyond about twice this, a float of seconds loses microseconds.


def describe(value: Any) -> Shape:
    """Returns the shape of a value that encode has accepted, or raises MisfitError."""
    cls = type(value)
    if cls in (NoneType, bool, int, str) or (cls is float and isfinite(value)):
        return None
    if isinstance(value, Enum) or is_url(cls):
        return {"type": name_of(cls)}
    parts: dict[str, Any]
    if is_model(cls):
        state = (sorted(value.model_fields_set), value.__pydantic_extra__, value.__pydantic_private__)
        parts = {"members": _describe_members(members_of(value)), "state": pack(state)}
    elif dataclasses.is_dataclass(cls):
        parts = {"members": _describe_members(members_of(value)), "more": pack_attributes(value)}
    else:
        parts = _describe_standard(value, _base(cls))
    parts = {name: part for name, part in parts.items() if part}
    return {"type": name_of(cls)} | parts if parts or cls not in (list, dict) else None


def pack(value: Any) -> list[Any]:
    """Returns a value that is not in the event's JSON, with its shape."""
    return [encode(value), describe(value)]


def pack_attributes(value: Any, known: Any = None) -> list[Any] | None:
    """Packs the attributes of an object other than the known ones, by default its members."""
    state: Any = object.__getstate__(value) or {}
    if isinstance(state, tuple):
        state = (state[0] or {}) | state[1]
    if known is None:
        known = members_of(value) if dataclasses.is_dataclass(value) else ()
    more = {name: item for name, item in state.items() if name not in known and _is_state(value, name)}
    return pack(more) if more else None


def _is_state(value: Any, name: str) -> bool:
    """Reports whether an attribute is plain state: not a dunder name, a property or a method."""
    defined = getattr(type(value), name, None)
    return not (name.startswith("__") or callable(defined) or isinstance(defined, property | cached_property))


def name_of(cls: type) -> str:
    if cls in _STANDARD.values():
        return cls.__name__
    module = "__main__" if cls.__module__ == "__mp_main__" else cls.__module__  # its name after a spawn
    return f"{module}:{cls.__qualname__}"


def _base(cls: type) -> Any:
    for base in cls.__mro__:
        if _STANDARD.get(base.__name__) is base:
            return base
    raise MisfitError(f"{cls.__name__} has no JSON form")


def _describe_members(members: dict[str, Any]) -> dict[str, Shape]:
    return {name: shape for name, item in members.items() if (shape := describe(item))}


def _describe_standard(value: Any, base: type) -> dict[str, Any]:
    parts: dict[str, Any] = {}
    if isinstance(value, dict) and all(type(key) is str for key in value):
        parts["members"] = _describe_members(value)
    elif isinstance(value, dict):
        parts = {"keys": pack(list(value))} | _describe_items(value.values())
    elif isinstance(value, list | tuple | set | frozenset | deque):
        parts = _describe_items(value)
    elif isinstance(value, datetime | time):
        parts = {"zone": _describe_zone(value.tzinfo), "fold": value.fold}
    elif isinstance(value, timedelta) and abs(value.days) > _EXACT_DAYS:
        parts["exact"] = [value.days, value.seconds, value.microseconds]
    if isinstance(value, deque) and value.maxlen is not None:
        parts["maxlen"] = [value.maxlen]
    if isinstance(value, defaultdict) and (factory := value.default_factory):
        if factory not in _STANDARD.values():
            raise MisfitError("the factory of a defaultdict must be a standard class")
        parts["factory"] = factory.__name__
    if type(value) is not base and base not in (*TEXTS, *_PATHS):
        parts["more"] = pack_attributes(value)
    return parts


def _describe_items(items: Any) -> dict[str, Any]:
    shapes = [describe(item) for item in items]
    is_uniform = all(shape == shapes[0] for shape in shapes)
    return {"each": shapes[0]} if shapes and is_uniform else {"items": shapes}


def _describe_zone(zone: tzinfo | None) -> Shape:
    if zone is None:
        return None
    if isinstance(zone, ZoneInfo) and zone.key:
        return {"key": zone.key}
    if isinstance(zone, pytz.BaseTzInfo) and zone.zone:
        return {"pytz": list(zone.__reduce__()[1]) or [zone.zone]}
    if (offset := zone.utcoffset(None)) is None:
        raise MisfitError(f"the time zone {zone!r} has no JSON form: use ZoneInfo or pytz")
    name = zone.tzname(None)
    return None if name in (None, timezone(offset).tzname(None)) else {"name": name}


class Builder:
    """Rebuilds the values of one field. A class that is not in its named module is sought in the hint."""

    def __init__(self, hint: Any) -> None:
        self._hint = hint
        self._classes = dict(_STANDARD)

    def build(self, value: Any, shape: Shape) -> Any:
        if shape is None:
            return value
        cls = self.find(shape["type"])
        if issubclass(cls, Enum) or is_url(cls):
            return decode(value, cls, "it")
        if is_model(cls):
            return self._build_model(value, shape, cls)
        if dataclasses.is_dataclass(cls):
            result = self._build_dataclass(value, shape, cls)
        else:
            result = self._build_standard(value, shape, cls)
        self.set_attributes(result, shape.get("more"))
        return result

    def find(self, name: str) -> Any:
        if name not in self._classes:
            module, _, qualname = name.partition(":")
            found: Any = sys.modules.get(module)
            for part in qualname.split("."):
                found = getattr(found, "__dict__", {}).get(part)  # getattr may make a module import.
            if not isinstance(found, type):
                found = next((c for c in _classes_in(self._hint) if c.__qualname__ == qualname), None)
            if found is None:
                raise MisfitError(f"this application has not imported the class {name:.200}")
            self._classes[name] = found
        return self._classes[name]

    def set_attributes(self, result: Any, packed: list[Any] | None, reserved: Any = ()) -> None:
        for name, item in (self.build(*packed) if packed else {}).items():
            if name in reserved or not _is_state(result, name):
                raise MisfitError(f"the attribute {name:.100} cannot be set")
            object.__setattr__(result, name, item)

    def _build_members(self, value: Any, shape: dict[str, Any]) -> dict[str, Any]:
        return {name: self.build(item, shape.get("members", {}).get(name)) for name, item in value.items()}

    def _build_items(self, items: Any, shape: dict[str, Any]) -> list[Any]:
        shapes = shape.get("items") or [shape.get("each")] * len(items)
        return [self.build(item, its) for item, its in zip(items, shapes, strict=True)]

    def _build_dataclass(self, value: Any, shape: dict[str, Any], cls: Any) -> Any:
        result, members = object.__new__(cls), self._build_members(value, shape)
        for field in dataclasses.fields(cls):
            if field.name in members:
                item = members.pop(field.name)
            elif field.default_factory is not dataclasses.MISSING:
                item = field.default_factory()
            elif (item := field.default) is dataclasses.MISSING:
                raise MisfitError(f"{cls.__name__}.{field.name} is missing")
            object.__setattr__(result, field.name, item)
        if members:
            raise MisfitError(f"{cls.__name__} has no field {min(members)!r:.100}")
        return result

    def _build_model(self, value: Any, shape: dict[str, Any], cls: Any) -> Any:
        members = self._build_members(value, shape)
        if different := members.keys() ^ cls.model_fields.keys():
            raise MisfitError(f"only one side has the field {min(different)!r:.100} of {cls.__name__}")
        given, extra, private = self.build(*shape["state"])
        result = object.__new__(cls)
        state = {"__dict__": members, "__pydantic_fields_set__": set(given)}
        result.__setstate__(state | {"__pydantic_extra__": extra, "__pydantic_private__": private})
        return result

    def _build_standard(self, value: Any, shape: dict[str, Any], cls: Any) -> Any:
        base = _base(cls)
        if issubclass(base, dict | list | set | deque):
            return self._fill(base.__new__(cls), base, value, shape)
        if base in (tuple, frozenset):
            return base.__new__(cls, self._build_items(value, shape))
        if base is float:
            plain: Any = float(value)  # NaN and infinity are text.
        elif "exact" in shape:
            plain = timedelta(*shape["exact"])
        else:
            plain = decode(value, base, "it")
        if isinstance(plain, datetime | time):
            plain = plain.replace(tzinfo=_build_zone(plain, shape.get("zone")), fold=shape.get("fold", 0))
        if cls is base:
            return plain
        if base in (*TEXTS, *_PATHS, bytearray):
            return decode(value, cls, "it")
        arguments = plain.__reduce_ex__(4)[1] if isinstance(plain, date | time | timedelta) else [plain]
        return cls.__new__(cls, *arguments)

    def _fill(self, result: Any, base: Any, value: Any, shape: dict[str, Any]) -> Any:
        if not issubclass(base, dict):
            base.__init__(result, self._build_items(value, shape), *shape.get("maxlen", ()))
            return result
        if "keys" in shape:
            items = dict(
                zip(self.build(*shape["keys"]), self._build_items(value.values(), shape), strict=True)
            )
        else:
            items = self._build_members(value, shape)
        (OrderedDict if base is OrderedDict else dict).update(result, items)
        if "factory" in shape:
            result.default_factory = _STANDARD[shape["factory"]]
        return result


def _build_zone(moment: datetime | time, zone: Shape) -> tzinfo | None:
    match zone:
        case {"key": str(key)}:
            return ZoneInfo(key)
        case {"pytz": list(arguments)}:  # Despite its name, this only looks up a zone and its offset.
            return pytz.tzinfo.unpickler(*arguments)  # type: ignore[no-any-return, no-untyped-call]
        case {"name": str(name)}:
            return timezone(moment.utcoffset() or timedelta(), name)
    return moment.tzinfo


def _classes_in(hint: Any) -> Iterator[type]:
    """Yields the classes that a hint names, the classes of their fields, and all their subclasses."""
    found = [hint]
    for item in found:
        parts = [*get_args(item), getattr(item, "__value__", None)]
        cls = get_origin(item) or item
        if isinstance(cls, type) and cls.__module__ != "builtins":
            yield cls
            parts += [*hints_of(cls).values(), *type.__subclasses__(cls)]
        found += [part for part in parts if part not in found]
