"""Falls behind with the orders. It has a fixed router id.

It is started with -m. Its argument is the first number that it never finishes.
"""

from uuid import UUID

from edri import EDRI
from packer.manager import Packer

if __name__ == "__main__":
    app = EDRI()
    app.add_component(Packer())
    app.start_connector(UUID(int=7))
    app.run()
