"""The events of two applications that know nothing of Fingerpost. interop/events_edri_test.go runs them."""

import json
import os
from dataclasses import dataclass
from datetime import datetime
from enum import Enum
from http import HTTPMethod

from edri.api.dataclass.api_event import api
from edri.dataclass.event import Event, event
from edri.dataclass.response import Response, response


def report(kind: str, **members: object) -> None:
    """Tells the test what happened, in one write because several processes share the output."""
    os.write(1, json.dumps({"event": kind, **members}).encode() + b"\n")


class Size(Enum):
    SMALL = "s"
    LARGE = "l"


@dataclass
class Item:
    size: Size
    label: bytes


@event(shareable=True)
class Ordered(Event):
    number: int
    at: datetime
    items: list[Item]


@event(shareable=True)
class Opened(Event):
    pass


@response
class Price(Response):
    cents: int


@api(url="/quote", method=HTTPMethod.GET, shareable=True)
class Quote(Event):
    article: str
    response: Price


@api(url="/tax", method=HTTPMethod.GET, shareable=True)
class Tax(Event):
    """No application answers this request."""

    country: str
    response: Price
