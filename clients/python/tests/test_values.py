import json
import unittest
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum, Flag
from pathlib import Path
from typing import Annotated, Any, Literal, NamedTuple, NewType, TypedDict
from uuid import UUID

from edri.utility.function import inject
from edri.utility.validation import DateValidator, ListValidator, StringValidator

from fingerpost_edri.values import MisfitError, decode, encode


class Colour(Enum):
    RED = 1
    MIXED = (1, 2)


class Mode(Flag):
    READ = 1
    WRITE = 2


@dataclass(frozen=True)
class Leaf:
    name: str


@dataclass
class Tree:
    name: str
    children: "list[Tree]" = field(default_factory=list)  # noqa: UP037 - applications have quoted hints too


@dataclass
class Doubled:
    n: int

    def __post_init__(self) -> None:
        self.n *= 2


class Point(NamedTuple):
    x: int
    day: date


class Options(TypedDict):
    day: date


type Days = list[date]
UserId = NewType("UserId", UUID)
DAY = date(2026, 1, 2)


class ValuesTest(unittest.TestCase):
    def test_a_value_returns_with_its_type(self) -> None:
        for hint, value in [
            (int, 2**70),
            (float, 1.5),
            (bool, False),
            (str, "ž\ud800"),
            (bytes, b"\x00\xff"),
            (datetime, datetime(2026, 1, 2, 3, 4, 5, 6, UTC)),
            (time, time(3, 4)),
            (timedelta, timedelta(days=1, microseconds=1)),
            (Decimal, Decimal("1.10")),
            (Path, Path("/a/b")),
            (UserId, UUID(int=7)),
            (Colour, Colour.MIXED),
            (Mode, Mode.READ | Mode.WRITE),
            (Literal["a", Colour.RED], Colour.RED),
            (Annotated[date, "note"], DAY),
            (Days, [DAY]),
            (set[Leaf], {Leaf("a")}),
            (tuple[int, date], (1, DAY)),
            (tuple[date, ...], (DAY, DAY)),
            (Sequence[date], [DAY]),
            (Point, Point(1, DAY)),
            (Options, {"day": DAY}),
            (dict[int, date], {1: DAY}),
            (Mapping[tuple[int, int], str], {(1, 2): "a"}),
            (dict[str, Any], {"1": [None, {"a": 1}]}),
            (date | None, None),
            (float | int, 1),
            (int | bool, True),
            (Leaf | Tree, Tree("a", [Tree("b")])),
            (Doubled, Doubled(1)),
            (inject(StringValidator, minimum_length=1), "a"),
            (inject(DateValidator) | None, DAY),
            (inject(ListValidator[date]), [DAY]),
        ]:
            with self.subTest(hint=hint):
                result = decode(json.loads(json.dumps(encode(value))), hint, "data")
                self.assertEqual((type(result), result), (type(value), value))

    def test_a_value_that_does_not_fit_is_refused(self) -> None:
        for hint, value in [
            (int, "1"),
            (int, True),
            (int, 1.5),
            (int, None),
            (str, 1),
            (bytes, "*"),
            (date, "today"),
            (Decimal, "many"),
            (timedelta, 1e300),
            (Colour, 3),
            (Colour, True),
            (Literal["a"], "b"),
            (list[str], "ab"),
            (tuple[int, int], [1]),
            (set, [[]]),
            (dict[int, int], {"a": 1}),
            (Options, {}),
            (Leaf, {}),
            (Leaf, {"name": "a", "__class__": "os.system"}),
            (type[Leaf], "os.system"),
            (inject(StringValidator, minimum_length=2), "a"),
        ]:
            with self.subTest(hint=hint, value=value), self.assertRaises(MisfitError):
                decode(value, hint, "data")

    def test_the_error_names_the_field(self) -> None:
        with self.assertRaisesRegex(MisfitError, r"^data\.children\[0\]\.name: 1 does not fit str"):
            decode({"name": "a", "children": [{"name": 1}]}, Tree, "data")

    def test_other_objects_have_no_json_form(self) -> None:
        for value in (object(), Leaf, [print]):
            with self.subTest(value=value), self.assertRaises(MisfitError):
                encode(value)
