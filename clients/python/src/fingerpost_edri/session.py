"""The connection to Fingerpost, and the subscriptions and unsent events that survive a reconnect."""

import asyncio
import json
import logging
import random
import time
from collections import OrderedDict
from collections.abc import Callable, Hashable
from contextlib import suppress

from websockets.asyncio.client import ClientConnection, connect

from .frames import Frame, direction, dump
from .settings import Settings
from .values import MisfitError

log = logging.getLogger(__package__)

MAX_FRAME_BYTES = 4 << 20  # The router closes a connection that sends more.
MARK_BYTES = 32  # reserved in each frame for the mark that is added when it is sent again
MAX_RETAINED_BYTES = 64 << 20
MAX_IN_FLIGHT = 256  # Our own events come back, and must stay below the router's limits for a slow reader.
PING = "ping "  # a ping's ref is this prefix, followed by the ref of the next event
RETRY_SECONDS = (0.1, 2.0)  # the first and the longest wait, far below the replay window


class Recent[K: Hashable]:
    """Texts by key, bounded in number and in bytes. The oldest is dropped first."""

    def __init__(self, limit: int) -> None:
        self.texts: OrderedDict[K, bytes] = OrderedDict()
        self._limit = limit
        self._bytes = 0

    def add(self, key: K, text: bytes = b"") -> int:
        """Adds a text, and returns how many older texts were dropped to make space."""
        self.remove(key)
        self.texts[key] = text
        self._bytes += len(text)
        before = len(self.texts)
        while len(self.texts) > self._limit or self._bytes > MAX_RETAINED_BYTES:
            self.remove(next(iter(self.texts)))
        return before - len(self.texts)

    def remove(self, key: K) -> bytes:
        text = self.texts.pop(key, b"")
        self._bytes -= len(text)
        return text


class Session:
    """One component at the router. All methods run on the event loop, and so does on_frame."""

    def __init__(self, settings: Settings, on_frame: Callable[[Frame], None]) -> None:
        self._settings = settings
        self._on_frame = on_frame
        self._standing: dict[bytes, None] = {}  # the frames that every connection begins with
        self._control: list[bytes] = []  # frames for this connection, which go ahead of events
        self._backlog = Recent[int](settings.backlog)  # unanswered events, by ref
        self._accepted = Recent[tuple[int, float]](settings.backlog)  # recently accepted, by ref and time
        self._again: OrderedDict[int, bytes] = OrderedDict()  # accepted events to repeat to a new router
        self._welcome: Frame = {}  # the last welcome frame
        self._refs = 0  # the next ref
        self._read_up_to = 0  # the router has read the events before this ref, on this connection
        self._dropped = 0
        self._wake = asyncio.Event()
        self._problem = ""  # the last connection error that was logged
        self.connection = 0  # the number of the current or last connection

    def declare(self, frame: Frame) -> None:
        """Sends a frame on this connection and on every later one."""
        if (text := dump(frame)) not in self._standing:
            self._standing[text] = None
            self.tell(frame)

    def tell(self, frame: Frame) -> None:
        """Sends a frame on this connection only."""
        self._control.append(dump(frame))
        self._wake.set()

    def publish(self, frame: Frame) -> bytes:
        """Adds an event to the backlog, and returns its text."""
        text = dump({"ref": self._refs} | frame)
        if len(text) > MAX_FRAME_BYTES - MARK_BYTES:
            raise MisfitError(f"it has {len(text)} bytes, and the router takes {MAX_FRAME_BYTES}")
        dropped = self._backlog.add(self._refs, text)
        if dropped and not self._dropped:
            log.error("the backlog is full (%d events): dropping the oldest", len(self._backlog.texts))
        self._dropped += dropped
        self._refs += 1
        self._wake.set()
        return text

    async def drain(self, seconds: float) -> None:
        """Gives the router some time to answer the backlog, and logs what is left."""
        with suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                while self._backlog.texts or self._again:  # noqa: ASYNC110 (it runs once, at shutdown)
                    await asyncio.sleep(0.02)
        if lost := len(self._backlog.texts) + self._dropped:
            log.error("shutting down with %d events that Fingerpost has not accepted", lost)

    async def run(self) -> None:
        """Connects, again and again, until it is cancelled."""
        token = self._settings.token
        headers = {"Authorization": f"Bearer {token}"} if token else {}
        wait = RETRY_SECONDS[0]
        while True:
            try:
                async with connect(
                    self._settings.url,
                    additional_headers=headers,
                    max_size=2 * MAX_FRAME_BYTES,
                    compression=None,
                    close_timeout=1,
                ) as socket:
                    await self._greet(socket)
                    wait = RETRY_SECONDS[0]
                    await self._exchange(socket)
            except Exception as error:
                cause = error.exceptions[0] if isinstance(error, ExceptionGroup) else error
                if (problem := str(cause) or repr(cause)) != self._problem:
                    self._problem = problem
                    log.warning("no connection to Fingerpost, retrying: %s", problem)
            await asyncio.sleep(wait * random.uniform(0.5, 1))
            wait = min(2 * wait, RETRY_SECONDS[1])

    async def _greet(self, socket: ClientConnection) -> None:
        name = self._settings.name
        retain = "mailbox" if self._settings.is_named else "unconfirmed"
        await socket.send(dump({"op": "hello", "name": name, "protocol": 1, "retain": retain}), text=True)
        answer = json.loads(await asyncio.wait_for(socket.recv(), 10))
        if answer.get("op") != "welcome":
            raise ConnectionError(f"the name {name!r} was refused: {answer.get('message')} (FINGERPOST_NAME)")
        log.info("connected to Fingerpost as %s", name)
        self.connection += 1
        self._problem = ""
        self._control = list(self._standing)
        self._read_up_to = 0
        # Another router, or another run of it, lacks the events that absent applications have missed.
        if "started" in answer and answer["started"] != self._welcome.get("started"):
            self._repeat_accepted()
        self._welcome = answer

    def _repeat_accepted(self) -> None:
        """Queues the recently accepted events again, marked so that brokers do not get them twice."""
        self._again.clear()
        for (ref, _), text in sorted(self._accepted.texts.items()):
            frame = json.loads(text)
            self._again[ref] = dump(frame | {"again": direction(frame)})

    def _expire_accepted(self) -> None:
        """Runs only when the router is heard from, so that an outage does not age the events."""
        oldest = time.monotonic() - self._welcome.get("window", 0)
        while (key := next(iter(self._accepted.texts), None)) and key[1] < oldest:
            self._accepted.remove(key)

    async def _exchange(self, socket: ClientConnection) -> None:
        try:
            async with asyncio.TaskGroup() as tasks:
                tasks.create_task(self._write(socket))
                tasks.create_task(self._read(socket))
        except asyncio.CancelledError:
            await socket.close()  # With any other code, the router reports the component as lost.
            raise

    async def _write(self, socket: ClientConnection) -> None:
        ref = pinged = 0
        while True:
            oldest = min(next(iter(texts), self._refs) for texts in (self._backlog.texts, self._again))
            ref = max(ref, oldest)
            if self._control:  # A subscription to a response must precede the request.
                await socket.send(self._control.pop(0), text=True)
            elif ref < min(self._refs, max(oldest, self._read_up_to) + MAX_IN_FLIGHT):
                if text := self._backlog.texts.get(ref) or self._again.get(ref):
                    await socket.send(text, text=True)
                ref += 1
            elif ref < self._refs and pinged <= self._read_up_to:
                # Answers may wait for a slow broker, which must not delay the other subscribers.
                pinged = ref
                await socket.send(dump({"op": "ping", "ref": f"{PING}{ref}"}), text=True)
            else:
                self._wake.clear()
                await self._wake.wait()

    async def _read(self, socket: ClientConnection) -> None:
        while True:
            try:
                frame = json.loads(await socket.recv())
            except (ValueError, RecursionError) as error:  # Python limits the digits of a number, too.
                log.warning("skipped a frame that cannot be read: %s", error)
                continue
            self._expire_accepted()
            if (ref := str(frame.get("ref"))).startswith(PING):
                self._read_up_to = int(ref.removeprefix(PING))
                self._wake.set()
            elif frame["op"] in ("accepted", "error"):
                self._handle_answer(frame)
            else:
                self._on_frame(frame)

    def _send_again(self, ref: int) -> None:
        """Moves an event to the end of the backlog, unless it is no longer in the backlog."""
        if text := self._backlog.remove(ref):
            self.publish(json.loads(text) | {"ref": self._refs})

    def _handle_answer(self, frame: Frame) -> None:
        self._again.pop(frame.get("ref", -1), None)
        if frame.get("code") == "try_again":  # The router has no capacity for this type.
            asyncio.get_running_loop().call_later(RETRY_SECONDS[1], self._send_again, frame["ref"])
            return
        text = self._backlog.remove(frame.get("ref", ""))
        if frame["op"] == "error":
            what = f"an event {json.loads(text)['type']}" if text else frame.get("ref", "a frame")
            log.error("Fingerpost refused %s: %s", what, frame.get("message"))
        elif text:
            self._accepted.add((frame["ref"], time.monotonic()), text)
        if self._dropped and not self._backlog.texts:
            log.error("dropped %d events while the backlog was full", self._dropped)
            self._dropped = 0
        self._wake.set()
