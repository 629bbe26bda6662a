"""python -m fingerpost_edri app.py [ARGUMENT...] runs an EDRI application with Fingerpost's connector."""

import multiprocessing
import runpy
import sys
from pathlib import Path
from uuid import UUID

import edri.router.connector
from edri import EDRI

from .connector import Connector
from .settings import Settings, SetupError

USAGE = "usage: FINGERPOST_URL=ws://HOST:PORT python -m fingerpost_edri app.py [ARGUMENT...]"


def replace_connector() -> None:
    """Makes EDRI.run start our connector, whether or not the application asks for one.

    The connector starts that late so that it knows every event class that the application imports.
    """
    run_application = EDRI.run

    def start_connector(self: EDRI, router_id: UUID | None = None) -> None:
        self.connector = Connector(self.router_queue, router_id)  # type: ignore[assignment]

    def run(self: EDRI) -> None:
        if not any(isinstance(child, Connector) for child in multiprocessing.active_children()):
            if not hasattr(self, "connector"):
                start_connector(self)
            self.connector.start()
        run_application(self)

    EDRI.start_connector = start_connector  # type: ignore[method-assign]
    EDRI.run = run  # type: ignore[method-assign]
    edri.router.connector.Connector = Connector  # type: ignore[assignment, misc]


def main() -> None:
    del sys.argv[0]
    if not sys.argv or sys.argv[0].startswith("-"):
        sys.exit(USAGE)
    script = Path(sys.argv[0])
    try:
        if not script.exists():
            raise SetupError(f"{script} does not exist")
        Settings.from_environment()  # A mistake shows before the application has started any process.
        replace_connector()
        if not sys.flags.safe_path:
            sys.path[0] = str(script.resolve().parent)
        runpy.run_path(str(script), run_name="__main__")
    except SetupError as error:
        for child in multiprocessing.active_children():  # Python would wait for them at exit.
            child.terminate()
        sys.exit(f"fingerpost_edri: {error}")


if __name__ == "__main__":
    main()
