"""Serves GET /quote?article=NAME. It has no manager, so another application must answer."""

import events  # noqa: F401 (The import declares the URL.)
from edri import EDRI

if __name__ == "__main__":
    app = EDRI()
    app.start_api()
    app.run()
