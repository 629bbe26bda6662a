"""Notes are type information that is sent with the JSON of an event, a response or a directive.

They hold the shape (see shapes.py) of each field that its type hint alone would rebuild wrongly. The
sender finds such fields by decoding its own JSON.
"""

import json
from typing import Any

from .shapes import Builder, describe, pack_attributes
from .values import MisfitError, decode_dataclass, decode_field, encode, hints_of, members_of

type Notes = dict[str, Any]


def encode_noted(record: Any, where: str) -> tuple[dict[str, Any], Notes]:
    """Returns the JSON of a dataclass and its notes, or raises MisfitError."""
    data, shapes = {}, {}
    for name, value in members_of(record).items():
        try:
            data[name], shape = encode(value), describe(value)
        except MisfitError as error:
            raise MisfitError(f"{where}.{name}: {error}") from None
        if not _is_decided(data[name], shape, type(record), name):
            shapes[name] = shape
    notes = {"fields": shapes, "more": pack_attributes(record, record.__dataclass_fields__)}
    return data, {name: note for name, note in notes.items() if note}


def _is_decided(encoded: Any, shape: Any, cls: type, name: str) -> bool:
    try:
        text = json.dumps(encoded)  # As values, 3 would equal 3.0.
        decoded = decode_field(json.loads(text), cls, name, name)
        return bool(describe(decoded) == shape and json.dumps(encode(decoded)) == text)
    except Exception:  # The application's constructors and validators may raise anything.
        return False


def decode_noted(data: Any, cls: type, notes: Notes, where: str) -> Any:
    """Builds a dataclass from its JSON and its notes, or raises MisfitError."""
    data, hints, built = {} if data is None else data, hints_of(cls), {}
    for name, shape in notes.get("fields", {}).items():
        if name in hints and name in data:
            try:
                built[name] = Builder(hints[name]).build(data[name], shape)
            except Exception as error:
                raise MisfitError(f"{where}.{name}: {error!s:.300}") from None
    record = decode_dataclass(data, cls, where, built)
    Builder(Any).set_attributes(record, notes.get("more"), record.__dataclass_fields__)
    return record
