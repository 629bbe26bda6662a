"""The packer's manager. It is not in __main__.py, which multiprocessing does not import in a child."""

import signal
import sys

from edri.abstract import ManagerBase
from shared import Ordered, report


class Packer(ManagerBase):
    def solve_req_ordered(self, event: Ordered) -> None:
        if event.number >= int(sys.argv[1]):
            signal.pause()
        report("ordered", number=event.number)
