"""python -m fingerpost_edri runs a script or a module of EDRI with Fingerpost's connector."""

import importlib.util
import multiprocessing
import runpy
import sys
from pathlib import Path
from uuid import UUID

import edri.router.connector
from edri import EDRI

from .connector import Connector
from .settings import Settings, SetupError

USAGE = "usage: FINGERPOST_URL=ws://HOST:PORT python -m fingerpost_edri (app.py | -m package) [ARGUMENT...]"


def replace_connector() -> None:
    """Makes EDRI.run start our connector, whether or not the application asks for one.

    The connector starts that late so that it knows every event class that the application imports.
    """
    run_application = EDRI.run

    def start_connector(self: EDRI, router_id: UUID | None = None) -> None:
        self.connector = Connector(self.router_queue, router_id)  # type: ignore[assignment]

    def run(self: EDRI) -> None:
        # A child that is not forked pickles the main module's classes under this name. multiprocessing
        # bound the name to this launcher, before runpy made the application the main module.
        sys.modules["__mp_main__"] = sys.modules["__main__"]
        if not any(isinstance(child, Connector) for child in multiprocessing.active_children()):
            if not hasattr(self, "connector"):
                start_connector(self)
            self.connector.start()
        run_application(self)

    EDRI.start_connector = start_connector  # type: ignore[method-assign]
    EDRI.run = run  # type: ignore[method-assign]
    edri.router.connector.Connector = Connector  # type: ignore[assignment, misc]


def run_script() -> None:
    script = Path(sys.argv[0])
    if not script.exists():
        raise SetupError(f"{script} does not exist")
    if not sys.flags.safe_path:
        sys.path[0] = str(script.resolve().parent)
    runpy.run_path(str(script), run_name="__main__")


def run_module() -> None:
    name, parts = sys.argv[0], sys.argv[0].split(".")
    for end in range(1, len(parts) + 1):
        spec = importlib.util.find_spec(".".join(parts[:end])) if all(parts) else None
        if spec is None or (end < len(parts) and spec.submodule_search_locations is None):
            raise SetupError(f"there is no module {name}")
    runpy.run_module(name, run_name="__main__", alter_sys=True)


def main() -> None:
    del sys.argv[0]
    is_module = sys.argv[:1] == ["-m"]
    if is_module:
        del sys.argv[0]
    if not sys.argv or sys.argv[0].startswith("-"):
        sys.exit(USAGE)
    try:
        Settings.from_environment()  # A mistake shows before the application has started any process.
        replace_connector()
        (run_module if is_module else run_script)()
    except SetupError as error:
        for child in multiprocessing.active_children():  # Python would wait for them at exit.
            child.terminate()
        sys.exit(f"fingerpost_edri: {error}")


if __name__ == "__main__":
    main()
