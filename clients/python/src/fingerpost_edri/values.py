"""Converts Python values to JSON values, and back by their type hints.

Here only a type hint decides which class is built. shapes.py covers the values that it does not decide.
"""

import base64
import dataclasses
import inspect
import ipaddress
import json
import math
import reprlib
import sys
import typing
from collections import abc, deque
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import cache
from pathlib import PurePath
from types import NoneType, UnionType
from typing import Any, get_args, get_origin
from uuid import UUID
from zoneinfo import ZoneInfo

from edri.api.dataclass import Cookie, Header, Scope
from edri.dataclass.event import Event
from edri.dataclass.injection import Injection
from edri.dataclass.response import Response
from edri.utility.coercion import TypeCoercer

# The classes whose values are sent as strings.
TEXTS: tuple[type, ...] = (
    *(UUID, Decimal, Fraction, complex, ZoneInfo),
    *(ipaddress.IPv4Address, ipaddress.IPv4Network, ipaddress.IPv4Interface),
    *(ipaddress.IPv6Address, ipaddress.IPv6Network, ipaddress.IPv6Interface),
)
_COLLECTIONS = (list, tuple, set, frozenset, deque)
_CONCRETE: dict[Any, type] = {
    abc.Iterable: list,
    abc.Collection: list,
    abc.Sequence: list,
    abc.MutableSequence: list,
    abc.Set: set,
    abc.MutableSet: set,
    abc.Mapping: dict,
    abc.MutableMapping: dict,
}


class MisfitError(ValueError):
    """A value has no JSON form, or does not fit its type hint."""


class Unresolved:
    """Represents a hint that cannot be evaluated, such as a name imported under TYPE_CHECKING."""


def is_model(cls: type) -> bool:
    return _extends(cls, "pydantic.main", "BaseModel")


def is_url(cls: type) -> bool:
    return _extends(cls, "pydantic.networks", "AnyUrl")


def _extends(cls: type, module: str, name: str) -> bool:
    """Tests for a class of a package that the application may not have."""
    return module in sys.modules and issubclass(cls, getattr(sys.modules[module], name))


def members_of(record: Any) -> dict[str, Any]:
    """Returns the fields of a dataclass or a pydantic model that are in its JSON."""
    cls: Any = type(record)
    members = {name: getattr(record, name) for name in (cls.model_fields if is_model(cls) else _fields(cls))}
    # These defaults only tell EDRI's API where to find a value.
    return {name: v for name, v in members.items() if not isinstance(v, Cookie | Header | Scope)}


def encode(value: Any) -> Any:
    match value:
        case Enum():
            return encode(value.value)
        case float() if not math.isfinite(value):
            return json.dumps(value)
        case None | bool() | int() | float() | str():
            return value
        case bytes() | bytearray():
            return base64.b64encode(value).decode()
        case date() | time():
            return value.isoformat()
        case timedelta():
            return value.total_seconds()
        case range():
            return [value.start, value.stop, value.step]
        case abc.Mapping():
            members = {_encode_key(key): encode(item) for key, item in value.items()}
            if len(members) < len(value):
                raise MisfitError("two keys have the same text")
            return members
    if isinstance(value, _COLLECTIONS):
        return [encode(item) for item in value]
    if isinstance(value, (*TEXTS, PurePath)) or is_url(type(value)):
        return str(value)
    if dataclasses.is_dataclass(type(value)) or is_model(type(value)):
        return {name: encode(item) for name, item in members_of(value).items()}
    raise MisfitError(f"{type(value).__name__} has no JSON form")


def _encode_key(key: Any) -> str:
    encoded = encode(key)
    return encoded if isinstance(encoded, str) else json.dumps(encoded)


def decode(value: Any, hint: Any, where: str) -> Any:
    """Builds what hint describes, or raises MisfitError. where names the value in that error."""
    try:
        return _decode(value, hint, where)
    except MisfitError:
        raise
    except (TypeError, ValueError, ArithmeticError) as error:
        name = hint.__name__ if isinstance(hint, type) else hint
        raise MisfitError(f"{where}: {reprlib.repr(value)} does not fit {name}: {error!s:.200}") from None


def _decode(value: Any, hint: Any, where: str) -> Any:
    origin, args = get_origin(hint) or hint, get_args(hint)
    if hint in (Any, object) or isinstance(hint, typing.TypeVar):
        return value
    if isinstance(origin, typing.TypeAliasType):
        return decode(value, origin.__value__, where)
    if isinstance(hint, typing.NewType):
        return decode(value, hint.__supertype__, where)
    if isinstance(hint, Injection):
        return _decode_validated(value, hint, where)
    if origin in (typing.Annotated, typing.Final):
        return decode(value, args[0], where)
    if origin is typing.Literal:
        return _choose(value, args)
    if origin in (typing.Union, UnionType):
        if type(value) is int and int in args:  # float would take it too
            return value
        misfits = []
        for member in args:
            try:
                return decode(value, member, where)
            except MisfitError as error:
                misfits.append(str(error))
        raise MisfitError("; ".join(misfits))
    cls: Any = NoneType if origin is None else _CONCRETE.get(origin, origin)
    if issubclass(cls, Enum):
        with suppress(ValueError):
            return _choose(value, cls)
        return cls(_expect(value, int))  # a combination of flags
    if dataclasses.is_dataclass(cls):
        return decode_dataclass(value, cls, where, {})
    if is_model(cls):
        return cls.model_validate(value)
    if issubclass(cls, dict):
        return _decode_dict(_expect(value, dict), cls, args, where)
    if issubclass(cls, _COLLECTIONS):
        return _decode_collection(_expect(value, list), cls, args, where)
    return _decode_scalar(value, cls)


def _expect(value: Any, *kinds: type) -> Any:
    if type(value) not in kinds:  # isinstance would take True for an int
        raise TypeError(f"it is of type {type(value).__name__}")
    return value


def _choose(value: Any, choices: abc.Iterable[Any]) -> Any:
    for choice in choices:
        if (encoded := encode(choice)) == value and isinstance(encoded, bool) == isinstance(value, bool):
            return choice
    raise ValueError("it is none of the choices")


def _decode_scalar(value: Any, cls: Any) -> Any:
    if cls in (NoneType, bool):
        return _expect(value, cls)
    if issubclass(cls, int):
        return cls(_expect(value, int))
    if issubclass(cls, float):
        return cls(_expect(value, int, float))
    if issubclass(cls, (str, PurePath, *TEXTS)) or is_url(cls):
        return cls(_expect(value, str))
    if issubclass(cls, bytes | bytearray):
        return cls(base64.b64decode(_expect(value, str), validate=True))
    if issubclass(cls, date | time):
        return cls.fromisoformat(_expect(value, str))
    if issubclass(cls, timedelta):
        return cls(seconds=_expect(value, int, float))
    if cls is range:
        return range(*_expect(value, list))
    raise TypeError("that class has no JSON form")


def _decode_collection(items: list[Any], cls: Any, args: tuple[Any, ...], where: str) -> Any:
    is_named_tuple = hasattr(cls, "_fields")
    if is_named_tuple:
        hints = [hints_of(cls).get(name, Any) for name in cls._fields]
    elif cls is tuple and args and args[-1] is not ...:
        hints = list(args)
    else:
        hints = [args[0] if args else Any] * len(items)
    if len(items) != len(hints):
        raise ValueError(f"it has {len(items)} items, not {len(hints)}")
    decoded = [decode(item, hints[i], f"{where}[{i}]") for i, item in enumerate(items)]
    return cls(*decoded) if is_named_tuple else cls(decoded)


def _decode_dict(members: dict[str, Any], cls: Any, args: tuple[Any, ...], where: str) -> Any:
    if typing.is_typeddict(cls):
        if missing := cls.__required_keys__ - members.keys():
            raise ValueError(f"{min(missing)} is missing")
        return {k: decode(v, hints_of(cls).get(k, Any), f"{where}.{k:.40}") for k, v in members.items()}
    key_hint, item_hint = (*args, Any, Any)[:2]
    result = cls()
    for text, item in members.items():
        try:
            key = decode(text, key_hint, where)
        except MisfitError:
            key = decode(json.loads(text), key_hint, where)
        result[key] = decode(item, item_hint, f"{where}[{reprlib.repr(text)}]")
    return result


def decode_dataclass(value: Any, cls: Any, where: str, built: dict[str, Any]) -> Any:
    """Builds a dataclass. The fields in built need no decoding."""
    fields, members = _fields(cls), _expect(value, dict)
    # A newer sender may add fields to an event. Deeper down, the fields tell a union's classes apart.
    if not issubclass(cls, Event | Response) and (unknown := members.keys() - fields.keys()):
        raise ValueError(f"it has no field {min(unknown)!r}")
    decoded = {
        name: built[name] if name in built else decode_field(members[name], cls, name, f"{where}.{name}")
        for name in fields
        if name in members
    }
    result = cls(**{name: item for name, item in decoded.items() if fields[name].init})
    for name, item in decoded.items():  # The sender's __post_init__ has had its effect on these already.
        object.__setattr__(result, name, item)
    return result


def decode_field(value: Any, cls: Any, name: str, where: str) -> Any:
    # EDRI starts response fields as None, and leaves absent headers and cookies None.
    if value is None and isinstance(_fields(cls)[name].default, NoneType | Cookie | Header | Scope):
        return None
    return decode(value, hints_of(cls)[name], where)


def _decode_validated(value: Any, hint: Injection, where: str) -> Any:
    """Decodes a field declared with inject(). The result is of the plain type that the validators extend."""
    if value is None and hint._nullable:
        return None
    first: Any = hint.classes[0]
    bases = getattr(get_origin(first) or first, "__mro__", ())
    plain: Any = next((base for base in bases if base in (str, int, float, datetime, date, time, list)), Any)
    decoded = decode(value, plain[get_args(first)] if plain is list and get_args(first) else plain, where)
    TypeCoercer().convert_type(decoded, typing.cast(type, hint))
    return decoded


@cache
def _fields(cls: Any) -> dict[str, dataclasses.Field[Any]]:
    """Returns the fields of a dataclass, except the fields that EDRI gives every event or response."""
    bases = [base for base in (Event, Response) if issubclass(cls, base)]
    inherited = {field.name for base in bases for field in dataclasses.fields(base)}
    return {field.name: field for field in dataclasses.fields(cls) if field.name not in inherited}


@cache
def hints_of(cls: Any) -> dict[str, Any]:
    """Returns the hints of a class. It evaluates each alone, so that one bad hint spoils no other."""
    hints: dict[str, Any] = {}
    for base in reversed(cls.__mro__):
        parameters = {parameter.__name__: parameter for parameter in getattr(base, "__type_params__", ())}
        names = dict(vars(base)) | getattr(sys.modules.get(base.__module__), "__dict__", {}) | parameters
        for name, hint in inspect.get_annotations(base).items():
            holder = type("Holder", (), {"__annotations__": {name: hint}})
            try:
                hints |= typing.get_type_hints(holder, names, names)
            except Exception:
                hints[name] = Unresolved | None
    return hints
