"""Sends values through a frame. The yardstick is pickle, with which EDRI's Switch carries them."""

import json
import pickle
import sys
import unittest
from collections import ChainMap, Counter, OrderedDict, defaultdict, deque
from dataclasses import InitVar, dataclass, field
from datetime import UTC, date, datetime, time, timedelta, timezone, tzinfo
from decimal import Decimal
from enum import IntEnum, StrEnum
from fractions import Fraction
from ipaddress import IPv4Address, ip_address, ip_interface, ip_network
from pathlib import Path
from typing import Any, ClassVar, Literal, NamedTuple
from uuid import UUID
from zoneinfo import ZoneInfo

import pytz
from edri.dataclass.directive.http import CookieResponseDirective
from edri.dataclass.event import Event, event
from edri.dataclass.response import Response, response
from edri.utility.function import inject
from edri.utility.validation import ListValidator, StringValidator
from pydantic import BaseModel, ConfigDict, Field, HttpUrl

from fingerpost_edri.frames import Frame, dump, to_event, to_frame
from fingerpost_edri.values import MisfitError


@dataclass
class Credit:
    cents: int


@dataclass
class Debit:
    cents: int


class Refund(Credit):
    pass


@dataclass
class Bonus(Credit):
    reason: str


@dataclass(frozen=True, slots=True)
class Booking:
    entry: Credit | Debit


@dataclass
class Scaled:
    n: int
    factor: InitVar[int]
    runs: ClassVar[int] = 0

    def __post_init__(self, factor: int) -> None:
        Scaled.runs += 1
        self.total = self.n * factor


class Level(IntEnum):
    LOW = 1


class Kind(StrEnum):
    A = "a"


class Sku(str):
    pass


class Tags(list[str]):
    def __init__(self, owner: str) -> None:
        self.owner = owner


class Point(NamedTuple):
    x: Any


class Customer(BaseModel):
    model_config = ConfigDict(extra="allow")
    name: str = Field(alias="Name")
    since: datetime | None = None
    photo: bytes = b""
    site: HttpUrl | None = None
    _visits: int = 0


class Address(BaseModel):
    city: str


class Plain:
    pass


class Drifting(tzinfo):
    def utcoffset(self, moment: datetime | None) -> timedelta | None:
        return moment and timedelta(hours=1)


@response
class Answer(Response):
    n: int


@response
class LongAnswer(Answer):
    text: str


@event(shareable=True)
class Question(Event):
    n: int = 0
    tags: list[str] = field(default_factory=list)
    response: Answer


PRAGUE, DAY, NOON = ZoneInfo("Europe/Prague"), date(2026, 1, 2), datetime(2026, 7, 1, 12)

DECIDED = [
    (int, 1),
    (Credit | Debit, Credit(500)),
    (list[Credit], [Credit(1)]),
    (datetime, NOON.replace(tzinfo=UTC)),
    (dict[str, Any], {"a": [1, None, "b", 1.5]}),
    (dict[int, date], {1: DAY}),
    (date | None, None),
    (Path, Path("/a")),
    (IPv4Address, ip_address("192.0.2.1")),
    (Address, Address(city="Brno")),
    (str, "ž" * 800_000),
    (str, '\\\ud800"'),
]

UNDECIDED = [
    (Credit | Debit, Debit(500)),
    (list[Credit | Debit], [Credit(1), Debit(2)]),
    (Booking, Booking(Debit(1))),
    (bytes | str, "test"),
    (str | bytes, b"hi"),
    (Credit, Refund(1)),
    (Credit, Bonus(1, "loyal")),
    (Scaled, Scaled(2, 3)),
    (datetime, NOON.replace(tzinfo=PRAGUE)),
    (datetime, datetime(2026, 10, 25, 2, 30, fold=1, tzinfo=PRAGUE)),
    (datetime, pytz.timezone("Europe/Prague").localize(NOON) + timedelta(days=180)),
    (datetime, NOON.replace(tzinfo=pytz.utc)),
    (datetime, NOON.replace(tzinfo=timezone(timedelta(hours=1), "CET"))),
    (time, time(12, tzinfo=PRAGUE)),
    (timedelta, timedelta.max),
    (datetime | date, DAY),
    (str | UUID, UUID(int=1)),
    (dict, {1: "a", (2, DAY): None, None: b"x"}),
    (list, [DAY, b"x", Credit(1), (1, 2), {3}, frozenset({4})]),
    (dict[str, Any], {"day": DAY, "raw": bytearray(b"x"), "entry": Debit(1), "level": Level.LOW}),
    (Any, [Decimal("1.10"), Fraction(1, 3), 1 + 2j, range(1, 9, 2), Path("a"), timedelta(1), PRAGUE]),
    (Any, [ip_address("2001:db8::1"), ip_network("192.0.2.0/24"), ip_interface("192.0.2.1/24")]),
    (Any, [OrderedDict(b=1, a=2), defaultdict(list, a=[DAY]), Counter("aab"), deque([1], 0), deque([1], 5)]),
    (Any, [Point(DAY), Sku("a"), Kind.A, (), set()]),
    (list[str], Tags("ada")),
    (int, 2.0),
    (int, True),
    (int, Level.LOW),
    (str, None),
    (float, 3),
    (float, Decimal("1.5")),
    (date, NOON),
    (list[int], (1, 2)),
    (Literal["a"], "b"),
    (float, float("nan")),
    (list[float], [float("inf"), float("-inf")]),
    (Customer, Customer(Name="Ada", since=NOON, photo=b"\xff", site="https://example.com/", born=DAY)),
    (Any, Address(city="Brno")),
    ("OnlyForTypeCheckers", Credit(1)),
    (inject(StringValidator, minimum_length=2), "a"),
    (inject(StringValidator), StringValidator("a")),
    (inject(ListValidator[date]), ListValidator([DAY])),
]


def carrier(hint: Any) -> Any:
    return event(type("Carrier", (Event,), {"__annotations__": {"value": hint}, "__module__": __name__}))


def frame_of(sent: Event) -> Frame:
    return json.loads(dump(to_frame(sent, "Carrier", "sender")))


def fingerprint(value: Any) -> Any:
    """Returns what pickle would write of a value, without its sharing of equal objects."""
    if type(value) in (list, tuple):
        return type(value), [fingerprint(item) for item in value]
    if type(value) is dict:
        return {key: fingerprint(item) for key, item in value.items()}
    if type(value) in (set, frozenset) or isinstance(value, type) or callable(value):
        return type(value), value
    if value is None or type(value) in (bool, int, float, str, bytes):
        return repr(value)
    parts = value.__reduce_ex__(pickle.HIGHEST_PROTOCOL)
    return [fingerprint(list(part) if hasattr(part, "__next__") else part) for part in parts]


class ShapesTest(unittest.TestCase):
    def test_every_value_arrives_as_it_was_sent(self) -> None:
        for hint, value in [*DECIDED, *UNDECIDED, ("OnlyForTypeCheckers | None", None)]:
            with self.subTest(hint=hint, value=f"{value!a:.80}"):
                cls = carrier(hint)
                received = to_event(frame_of(cls(value)), cls).value
                self.assertEqual(fingerprint(received), fingerprint(value))

    def test_types_are_said_only_in_the_context_and_only_where_needed(self) -> None:
        for rows, is_said in ((DECIDED, False), (UNDECIDED, True)):
            for hint, value in rows:
                with self.subTest(hint=hint, value=f"{value!a:.80}"):
                    frame = frame_of(carrier(hint)(value))
                    self.assertEqual("types" in frame["context"]["edri"], is_said)
                    self.assertEqual(frame.keys(), {"op", "id", "type", "data", "context"})
        self.assertEqual(frame_of(carrier(Credit | Debit)(Debit(5)))["data"], {"value": {"cents": 5}})

    def test_text_is_not_inflated(self) -> None:
        self.assertLess(len(dump(to_frame(carrier(str)("ž" * 1000), "Carrier", "sender"))), 2400)

    def test_the_sender_refuses_anything_else(self) -> None:
        tagged = Credit(1)
        tagged.tag = Plain()
        zoned = NOON.replace(tzinfo=Drifting())
        for value in (Plain(), ValueError("x"), Credit, tagged, zoned, {1: "a", "1": "b"}, ChainMap()):
            with self.subTest(value=value), self.assertRaisesRegex(MisfitError, r"^data\.value: "):
                frame_of(carrier(Any)(value))

    def test_a_name_imports_nothing_and_runs_no_constructor(self) -> None:
        cls = carrier(Any)
        frame, runs = frame_of(cls(Scaled(2, 3))), Scaled.runs
        self.assertEqual((to_event(frame, cls).value.total, Scaled.runs), (6, runs))
        for name in ("this:s", "os:system", f"{__name__}:Plain", "builtins:ValueError", "eval"):
            frame["context"]["edri"]["types"]["data"]["fields"]["value"]["type"] = name
            with self.subTest(name), self.assertRaises(MisfitError):
                to_event(frame, cls)
        self.assertNotIn("this", sys.modules)

    def test_a_class_of_the_hint_may_be_in_another_module(self) -> None:
        cls = carrier(list[Booking])
        text = dump(frame_of(cls([Booking(Debit(1)), Booking(Refund(2))])))
        frame = json.loads(text.replace(f"{__name__}:".encode(), b"elsewhere:"))
        self.assertEqual(to_event(frame, cls).value, [Booking(Debit(1)), Booking(Refund(2))])

    def test_responses_directives_attributes_and_nested_events_keep_their_types(self) -> None:
        sent = Question()
        sent.user = Debit(1)
        sent.set_response(LongAnswer())
        sent.response.n, sent.response.text = 3.0, b"x"
        sent.response.add_directive(CookieResponseDirective("a", "b", NOON.replace(tzinfo=PRAGUE)))
        cls = carrier(Question)
        for received in (to_event(frame_of(sent), Question), to_event(frame_of(cls(sent)), cls).value):
            self.assertEqual(repr(received.response), repr(sent.response))
            self.assertEqual((received.user, received._id), (Debit(1), sent._id))
