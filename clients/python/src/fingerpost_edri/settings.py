"""The bridge's settings, which come from the environment."""

import hashlib
import os
import socket
import sys
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit
from uuid import UUID

from websockets.exceptions import InvalidURI
from websockets.uri import parse_uri

MAX_NAME_BYTES = 128  # the router's limit


class SetupError(Exception):
    """The bridge cannot start. The message says what to change."""


@dataclass(frozen=True)
class Settings:
    url: str = field(repr=False)  # Its query may hold a token.
    name: str
    token: str = field(default="", repr=False)
    backlog: int = 10_000
    dotted_types: bool = False
    is_named: bool = False  # The user has chosen the name, so the application is expected back.

    @classmethod
    def from_environment(cls, router_id: UUID | None = None) -> Self:
        chosen = os.getenv("FINGERPOST_NAME") or router_id
        name = str(chosen or _derive_name())
        if len(name.encode()) > MAX_NAME_BYTES:
            raise SetupError(f"FINGERPOST_NAME may have at most {MAX_NAME_BYTES} bytes")
        backlog = os.getenv("FINGERPOST_BACKLOG") or str(cls.backlog)
        if not backlog.isdecimal() or int(backlog) < 1:
            raise SetupError(f"FINGERPOST_BACKLOG is {backlog!r}: set it to a number of events, at least 1")
        types = os.getenv("FINGERPOST_TYPES") or "short"
        if types not in ("short", "dotted"):
            raise SetupError(f"FINGERPOST_TYPES is {types!r}: set it to short or dotted")
        url = _parse_url(os.getenv("FINGERPOST_URL", ""))
        token = os.getenv("FINGERPOST_TOKEN", "").strip()
        return cls(url, name, token, int(backlog), types == "dotted", bool(chosen))


def _parse_url(text: str) -> str:
    try:
        parts = urlsplit(text)
        scheme = {"http": "ws", "https": "wss"}.get(parts.scheme, parts.scheme)
        url = parts._replace(scheme=scheme, path=parts.path.rstrip("/") or "/router/manager").geturl()
        parse_uri(url)
    except ValueError, InvalidURI:
        raise SetupError("set FINGERPOST_URL to the router's HTTP listener, as ws://HOST:PORT") from None
    return url


def _derive_name() -> str:
    """Returns a name that survives a restart, and differs between two scripts called app.py."""
    script = Path(sys.argv[0]).resolve()
    identity = repr((socket.gethostname(), script, sys.argv[1:]))
    stem = script.parent.name if script.name == "__main__.py" else script.stem
    return f"{stem[:24]}-{hashlib.sha256(identity.encode()).hexdigest()[:8]}"
