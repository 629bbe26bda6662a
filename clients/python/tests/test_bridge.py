"""Runs the bridge against a scripted router, for the cases that a real one does not produce on demand."""

import asyncio
import json
import os
import unittest
from dataclasses import replace
from typing import Any
from unittest import mock
from uuid import UUID

from edri.config.constant import ApiType
from edri.dataclass.directive.html import RedirectResponseDirective
from edri.dataclass.directive.http import HeaderResponseDirective
from edri.dataclass.event import ApiInfo, Event, event
from edri.dataclass.response import Response, ResponseStatus, response
from edri.events.edri.router import SubscribedNew
from websockets.asyncio.server import ServerConnection, serve

from fingerpost_edri.connector import Bridge
from fingerpost_edri.frames import Frame, Types, to_frame
from fingerpost_edri.handled import Probe
from fingerpost_edri.settings import Settings, SetupError

PATIENCE = 60


@response
class Answer(Response):
    text: str


@event(shareable=True)
class Ask(Event):
    n: int
    extra: Any = None
    response: Answer


class BridgeTest(unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self) -> None:
        self.connections: asyncio.Queue[ServerConnection] = asyncio.Queue()
        self.local: asyncio.Queue[Any] = asyncio.Queue()

        async def accept(socket: ServerConnection) -> None:
            self.connections.put_nowait(socket)
            await socket.wait_closed()

        server = await self.enterAsyncContext(serve(accept, "127.0.0.1", 0))
        settings = Settings(f"ws://127.0.0.1:{server.sockets[0].getsockname()[1]}", "me", "secret", backlog=3)
        self.bridge = Bridge(settings, Types(False, [Ask]), self.local.put_nowait)
        self.addCleanup(asyncio.create_task(self.bridge.session.run()).cancel)

    async def welcome(self, started: str = "first") -> None:
        self.socket = await asyncio.wait_for(self.connections.get(), PATIENCE)
        self.assertEqual(self.socket.request.headers["Authorization"], "Bearer secret")
        self.assertEqual((await self.read())["name"], "me")
        await self.write({"op": "welcome", "started": started, "window": 600})
        self.assertEqual((await self.read())["shareable"], ["Ask"])

    async def read(self) -> Frame:
        return json.loads(await asyncio.wait_for(self.socket.recv(), PATIENCE))

    async def write(self, frame: Frame) -> None:
        await self.socket.send(json.dumps(frame))

    async def send_event(self, **members: Any) -> None:
        await self.write({"op": "event", "type": "Ask", "id": "1", "time": "t", "data": {"n": 1}} | members)

    async def delivered(self) -> Any:
        return await asyncio.wait_for(self.local.get(), PATIENCE)

    async def test_only_unanswered_events_are_sent_again_after_the_subscriptions(self) -> None:
        await self.welcome()
        for n in range(3):
            self.bridge.handle_local(Ask(n=n))
        accepted, refused, unanswered = [await self.read() for _ in range(3)]
        with self.assertLogs("fingerpost_edri", "WARNING") as logs:
            await self.write({"op": "accepted", "ref": accepted["ref"]})
            await self.write({"op": "error", "ref": refused["ref"], "message": "not yours"})
            await self.socket.close()
            self.bridge.handle_local(SubscribedNew(event=Ask, request=False))
            await self.welcome()
        self.assertIn("refused an event Ask: not yours", logs.output[0])
        self.assertEqual((await self.read())["from_time"], "restart")
        self.assertEqual(await self.read(), unanswered)

    async def test_accepted_events_are_sent_again_after_a_restart_of_the_router(self) -> None:
        await self.welcome()
        for n in range(2):
            self.bridge.handle_local(Ask(n=n))
        accepted, unanswered = [await self.read() for _ in range(2)]
        await self.write({"op": "accepted", "ref": accepted["ref"]})
        with self.assertLogs("fingerpost_edri", "WARNING"):
            await self.socket.close()
            await self.welcome("second")
        self.assertEqual([await self.read() for _ in range(2)], [accepted | {"again": "request"}, unanswered])

    async def test_an_event_that_the_router_postpones_is_sent_again(self) -> None:
        await self.welcome()
        self.bridge.handle_local(Ask(n=1))
        first = await self.read()
        with mock.patch("fingerpost_edri.session.RETRY_SECONDS", (0, 0)):
            await self.write({"op": "error", "ref": first["ref"], "code": "try_again"})
            self.assertEqual(await self.read(), first | {"ref": first["ref"] + 1})

    async def test_late_answers_do_not_stop_further_events(self) -> None:
        await self.welcome()
        with mock.patch("fingerpost_edri.session.MAX_IN_FLIGHT", 2):
            for n in range(3):
                self.bridge.handle_local(Ask(n=n))
            *_, ping = [await self.read() for _ in range(3)]
            self.assertEqual(ping["op"], "ping")
            await self.write({"op": "ok", "ref": ping["ref"]})
            self.assertEqual((await self.read())["data"]["n"], 2)

    async def test_a_full_backlog_drops_the_oldest(self) -> None:
        with self.assertLogs("fingerpost_edri", "WARNING") as logs:
            for n in range(5):
                self.bridge.handle_local(Ask(n=n))
            await self.welcome()
            self.assertEqual([(await self.read())["data"]["n"] for _ in range(3)], [2, 3, 4])
            await self.bridge.session.drain(0)
        self.assertIn("backlog is full", logs.output[0])
        self.assertIn("with 5 events", logs.output[1])

    async def test_a_request_that_cannot_be_sent_fails_at_once(self) -> None:
        await self.welcome()
        for extra in (object(), ValueError(), "x" * (4 << 20)):
            request = Ask(n=1, extra=extra)
            with self.assertLogs("fingerpost_edri", "ERROR"):
                self.bridge.handle_local(request)
            answer = await self.delivered()
            self.assertEqual((answer._id, answer.response.get_status()), (request._id, ResponseStatus.FAILED))
        self.bridge.handle_local(Ask(n=3))
        self.assertEqual((await self.read())["data"]["n"], 3)

    async def test_a_request_that_cannot_be_sent_is_left_to_a_local_manager(self) -> None:
        self.bridge.handle_local(SubscribedNew(event=Ask, request=True))
        with self.assertLogs("fingerpost_edri", "ERROR"):
            self.bridge.handle_local(Ask(n=1, extra=object()))
        self.assertTrue(self.local.empty())

    async def test_a_response_that_cannot_be_sent_becomes_a_failure(self) -> None:
        await self.welcome()
        await self.send_event()
        request = await self.delivered()
        request.response.text = object()
        with self.assertLogs("fingerpost_edri", "ERROR"):
            self.bridge.handle_local(request)
        frame = await self.read()
        self.assertEqual((frame["id"], frame["data"]["n"], frame["response"]["status"]), ("1", 1, "FAILED"))

    async def test_a_response_that_does_not_fit_becomes_a_failure(self) -> None:
        await self.welcome()
        self.bridge.handle_local(Ask(n=2.5))
        frame = await self.read()
        with self.assertLogs("fingerpost_edri", "ERROR"):
            await self.send_event(**frame, response={"status": "OK", "data": {"text": 1}})
            answer = await self.delivered()
        self.assertEqual((answer.n, answer.response.get_status()), (2.5, ResponseStatus.FAILED))

    async def test_what_does_not_fit_is_skipped_and_a_request_fails(self) -> None:
        await self.welcome()
        with self.assertLogs("fingerpost_edri", "WARNING") as logs:
            await self.send_event(id="a", data={"n": "one"})
            await self.send_event(id="b", data=None)
            await self.send_event(id="c", type="os.system")
            await self.send_event(id="d", response={"status": "OK", "directives": [{"type": "Popen"}]})
            await self.send_event(id="e", data={"n": 1, "extra": json.loads("[" * 500 + "]" * 500)})
            await self.socket.send('{"op": "event", "data": ' + "9" * 5000 + "}")
            await self.send_event(data={"n": 2, "newer": True, "_api": 1})
            self.assertEqual(await self.delivered(), Ask(n=2))
        self.assertEqual(len(logs.output), 6)
        failures = [await self.read() for _ in range(3)]
        self.assertEqual(
            [(f["id"], f["response"]["status"]) for f in failures], [(i, "FAILED") for i in "abe"]
        )

    async def test_echoes_replays_and_resent_events_are_dropped(self) -> None:
        await self.welcome()
        theirs = to_frame(Ask(n=1), "Ask", "other")
        await self.send_event(**to_frame(Ask(n=0), "Ask", "me"))
        await self.send_event(**theirs)
        await self.send_event(**theirs, time="later")
        await self.send_event(data={"n": 2})
        await self.send_event(data={"n": 2}, replay=True)
        await self.send_event(data={"n": 3}, time="later")
        self.assertEqual([(await self.delivered()).n for _ in range(3)], [1, 2, 3])

    async def test_a_response_has_the_id_and_context_of_a_foreign_request(self) -> None:
        await self.welcome()
        await self.send_event(context={"tenant": "a"})
        request = await self.delivered()
        request.response.text = "yes"
        self.bridge.handle_local(request)
        frame = await self.read()
        self.assertEqual((frame["id"], frame["context"]["tenant"]), ("1", "a"))
        self.assertEqual(frame["response"], {"status": "OK", "data": {"text": "yes"}})

    async def test_a_foreign_response_may_copy_or_omit_the_request(self) -> None:
        await self.welcome()
        request = Ask(n=7, extra=b"x")
        request._api = ApiInfo("key", ApiType.REST)
        self.bridge.handle_local(request)
        frame = await self.read()
        await self.send_event(**frame, response={"status": "OK", "data": {"text": "yes"}})
        await self.send_event(id=frame["id"], time="later", data=None, response={"status": "FAILED"})
        for status in (ResponseStatus.OK, ResponseStatus.FAILED):
            answer = await self.delivered()
            self.assertEqual((answer._id, answer._api, answer.extra), (request._id, request._api, b"x"))
            self.assertEqual(answer.response.get_status(), status)

    async def test_directives_cross(self) -> None:
        await self.welcome()
        answer, directives = Ask(n=1), [HeaderResponseDirective("A", "b"), RedirectResponseDirective("/c")]
        for directive in directives:
            answer.response.add_directive(directive)
        await self.send_event(**to_frame(answer, "Ask", "other"))
        self.assertEqual((await self.delivered()).response.get_directives(), directives)

    async def test_a_health_check_is_answered_when_the_managers_have_handled_the_events(self) -> None:
        await self.welcome()
        await self.write({"op": "health_check", "check": "3"})
        self.assertEqual((await self.read())["check"], "3")
        await self.send_event()
        await self.write({"op": "health_check", "check": "4"})
        _, marker = await self.delivered(), await self.delivered()
        for marker.probe in (Probe(asked={"A", "B"}), Probe(answered={"B"}), Probe(answered={"A"})):
            self.bridge.handle_local(Ask(n=1))
            self.assertEqual((await self.read())["op"], "event")
            self.bridge.handle_local(marker)
        self.assertEqual(await self.read(), {"op": "health", "check": "4", "status": "OK"})


class SetupTest(unittest.TestCase):
    def settings(self, argv: tuple[str, ...] = ("app.py",), **variables: str) -> Settings:
        environment = {f"FINGERPOST_{name}": text for name, text in ({"URL": "ws://h:1"} | variables).items()}
        with mock.patch.dict(os.environ, environment, clear=True), mock.patch("sys.argv", list(argv)):
            return Settings.from_environment()

    def test_the_url_needs_no_path(self) -> None:
        self.assertEqual(self.settings(URL="https://h:1/?token=t").url, "wss://h:1/router/manager?token=t")
        self.assertEqual(self.settings(URL="ws://h/behind/proxy").url, "ws://h/behind/proxy")

    def test_mistakes_name_their_variable(self) -> None:
        mistakes = [("URL", ""), ("URL", "amqp://h"), ("URL", "ws://h:x"), ("BACKLOG", "0"), ("TYPES", "x")]
        for name, text in [*mistakes, ("NAME", "x" * 129)]:
            with self.subTest(text), self.assertRaisesRegex(SetupError, f"FINGERPOST_{name}"):
                self.settings(**{name: text})

    def test_the_name_is_stable_and_tells_scripts_apart(self) -> None:
        self.assertEqual(self.settings(), self.settings())
        self.assertNotEqual(self.settings(("a/app.py",)).name, self.settings(("b/app.py",)).name)
        self.assertEqual(self.settings(NAME="shop"), replace(self.settings(), name="shop", is_named=True))
        with mock.patch.dict(os.environ, {"FINGERPOST_URL": "ws://h:1"}, clear=True):
            self.assertEqual(Settings.from_environment(UUID(int=1)).name, str(UUID(int=1)))

    def test_two_classes_of_one_name_need_dotted_types(self) -> None:
        other = type("Ask", (Event,), {"__module__": "other"})
        with self.assertRaisesRegex(SetupError, "FINGERPOST_TYPES=dotted"):
            Types(False, [Ask, other])
        self.assertIs(Types(True, [Ask, other]).classes["other.Ask"], other)
