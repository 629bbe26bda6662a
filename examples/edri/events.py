"""The events that the shop and the stock share."""

from http import HTTPMethod

from edri.api.dataclass.api_event import api
from edri.dataclass.event import Event
from edri.dataclass.response import Response, response


@response
class Price(Response):
    cents: int


@api(url="/quote", method=HTTPMethod.GET, shareable=True)
class Quote(Event):
    article: str
    response: Price
