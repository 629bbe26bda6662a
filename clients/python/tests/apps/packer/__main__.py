"""Falls behind with the orders. It has a fixed router id.

It is started with -m. Its argument is the first number that it never finishes.
"""

import signal
import sys
from uuid import UUID

from edri import EDRI
from edri.abstract import ManagerBase
from shared import Ordered, report


class Packer(ManagerBase):
    def solve_req_ordered(self, event: Ordered) -> None:
        if event.number >= int(sys.argv[1]):
            signal.pause()
        report("ordered", number=event.number)


if __name__ == "__main__":
    app = EDRI()
    app.add_component(Packer())
    app.start_connector(UUID(int=7))
    app.run()
