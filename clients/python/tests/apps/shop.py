"""Sends events and requests when an HTTP client tells it to. It starts a connector, as for a Switch."""

from datetime import UTC, datetime
from http import HTTPMethod

from edri import EDRI
from edri.abstract import ManagerBase
from edri.abstract.worker import WorkerThread
from edri.api.dataclass.api_event import api
from edri.dataclass.event import Event
from edri.dataclass.response import ResponseStatus
from shared import Item, Opened, Ordered, Price, Quote, Size, report


@api(url="/order", method=HTTPMethod.GET)
class Order(Event):
    first: int
    last: int
    response: Price


@api(url="/compare", method=HTTPMethod.GET)
class Compare(Event):
    article: str
    response: Price


class Buyer(WorkerThread):
    def do(self) -> None:
        self.event_send(Quote(article=self.event.article))
        self.event.response.cents = self.event_receive().response.cents + 1
        self.event_send(self.event)


class Shop(ManagerBase):
    def solve_req_order(self, event: Order) -> None:
        for number in range(event.first, event.last + 1):
            at = datetime(2026, 1, 2, tzinfo=UTC)
            self.send_to_router(Ordered(number=number, at=at, items=[Item(Size.LARGE, b"\xff")]))
        event.response.set_status(ResponseStatus.OK)

    def solve_req_compare(self, event: Compare) -> None:
        self.workers.start(event, Buyer)

    def solve_req_ordered(self, event: Ordered) -> None:
        report("ordered", number=event.number)


if __name__ == "__main__":
    app = EDRI()
    app.add_component(Shop())
    app.start_connector()
    app.start_api()
    app.router_queue.put(Opened())  # EDRI routes this before any connector has subscribed.
    app.run()
