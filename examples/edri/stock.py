"""Answers each Quote, whoever has sent it."""

from edri import EDRI
from edri.abstract import ManagerBase
from events import Quote


class Stock(ManagerBase):
    def solve_req_quote(self, event: Quote) -> None:
        event.response.cents = 100 * len(event.article)


if __name__ == "__main__":
    app = EDRI()
    app.add_component(Stock())
    app.run()
