"""Receives the shop's events and answers its requests. It never asks for a connector.

Its argument is the start method of multiprocessing.
"""

import multiprocessing
import sys

from edri import EDRI
from edri.abstract import ManagerBase
from edri.dataclass.directive.http import NotFoundResponseDirective
from edri.dataclass.response import ResponseStatus
from shared import Opened, Ordered, Quote, report


class Stock(ManagerBase):
    def solve_req_opened(self, event: Opened) -> None:
        report("opened")

    def solve_req_ordered(self, event: Ordered) -> None:
        report("ordered", number=event.number, values=f"{event.at:%F %Z} {event.items}")

    def solve_req_quote(self, event: Quote) -> None:
        if event.article == "nothing":
            event.response.add_directive(NotFoundResponseDirective("no such article"))
            event.response.set_status(ResponseStatus.FAILED)
        elif event.article == "half":
            event.response.cents = 0.5
        elif event.article == "error":
            event.response.cents = ValueError("no bridge carries this")
        else:
            event.response.cents = 100 * len(event.article)


if __name__ == "__main__":
    multiprocessing.set_start_method(sys.argv[1])
    app = EDRI()
    app.add_component(Stock())
    app.run()
