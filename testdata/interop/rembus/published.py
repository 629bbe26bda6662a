"""Runs the Rembus client from PyPI against a router, and prints the name of each check that holds.

Usage: published.py URL PIN. REMBUS_DIR must name an empty directory. After the line "waiting", the program reads
a line that says what has become of the router.
"""

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import polars
import rembus

URL, PIN = sys.argv[1:3]


class Inbox:
    """Collects the arguments of publishes."""

    def __init__(self) -> None:
        self.queue: asyncio.Queue[tuple[Any, ...]] = asyncio.Queue()

    async def take(self, *args: Any) -> None:
        self.queue.put_nowait(args)

    async def expect(self, *want: tuple[Any, ...]) -> None:
        got = tuple([await self.queue.get() for _ in want])
        assert got == want, got


async def subscriber(name: str, topic: str, look_back: float = rembus.Now, **options: Any) -> tuple[Any, Inbox]:
    component, inbox = await rembus.component(f"{URL}/{name}", **options), Inbox()
    await component.subscribe(inbox.take, look_back, topic)
    await component.reactive()
    return component, inbox


async def expect_status(status: int, call: Awaitable[Any]) -> None:
    try:
        await call
    except rembus.RembusError as error:
        assert error.status == status, error
    else:
        raise AssertionError(f"no status {status}")


async def wait_for_test() -> str:
    print("waiting", flush=True)
    return (await asyncio.to_thread(sys.stdin.readline)).strip()


def add(a: int, b: int) -> int:
    return a + b


def echo(value: Any) -> Any:
    return value


async def publishes() -> None:
    (first, inbox), (second, other) = await subscriber("first", "news"), await subscriber("second", "news")
    async with rembus.connect(f"{URL}/publisher") as publisher:
        for qos in rembus.QOS0, rembus.QOS1, rembus.QOS2:
            await publisher.publish("news", "qos", qos, qos=qos)
            await inbox.expect(("qos", qos))
            await other.expect(("qos", qos))
        await publisher.publish("news", "last")
        await inbox.expect(("last",))
        await other.expect(("last",))
    await first.close()
    await second.close()


async def requests() -> None:
    async with rembus.connect(f"{URL}/service") as service:
        await service.expose(add)
        await service.expose(echo)
        for name, encoding in ("cbor", rembus.CBOR), ("json", rembus.JSON):
            async with rembus.connect(f"{URL}/{name}", enc=encoding) as caller:
                assert await caller.rpc("add", 1, 2) == 3
                await expect_status(40, caller.rpc("add", 1, "two"))
                await expect_status(42, caller.rpc("nothing"))
        async with rembus.connect(URL) as caller:
            assert await caller.direct("service", "add", 2, 3) == 5
            frame = polars.DataFrame({"n": [1, 2], "word": ["a", "b"]})
            assert frame.equals(await caller.rpc("echo", frame))


async def moved() -> None:
    async with rembus.connect(f"{URL}/old") as old:
        await old.expose(add, "moved")
    async with rembus.connect(f"{URL}/new") as new, rembus.connect(f"{URL}/old") as old:
        await new.expose(add, "moved")
        async with rembus.connect(URL) as caller:
            for asker in caller, caller, old:
                assert await asker.rpc("moved", 1, 2) == 3


async def oversize() -> None:
    async with rembus.connect(f"{URL}/bulky") as service:
        await service.expose(lambda size: "x" * size, "text")
        for name, encoding in ("cbor", rembus.CBOR), ("json", rembus.JSON):
            async with rembus.connect(f"{URL}/large-{name}", enc=encoding) as caller:
                await expect_status(10, caller.rpc("text", "x" * (20 << 20)))
                await expect_status(10, caller.rpc("text", 20 << 20))
                assert await caller.rpc("text", 1) == "x"


async def keys() -> None:
    for name, scheme in ("rsa", rembus.SIG_RSA), ("ecdsa", rembus.SIG_ECDSA):
        async with rembus.connect(URL) as anonymous:
            await anonymous.register(name, PIN, scheme)
        async with rembus.connect(f"{URL}/{name}") as component:
            assert await component.rpc("version")
            if name == "rsa":
                await component.unregister()  # Only a component that has proved its name may.


async def broker() -> None:
    async with rembus.connect(f"{URL}/sensor") as sensor:
        for n, qos in enumerate([rembus.QOS1, rembus.QOS2]):
            await sensor.publish("temp", f"reading {n}", qos=qos)


async def reconnects() -> None:
    component, inbox = await subscriber("patient", "missed", rembus.LastReceived)
    await component.expose(add, "sum")
    async with rembus.connect(await wait_for_test()) as publisher:  # The router has another port for now.
        await publisher.publish("missed", 1)
        await publisher.publish("missed", 2, qos=rembus.QOS1)
    await wait_for_test()
    await inbox.expect((1,), (2,))
    async with rembus.connect(URL) as caller:
        assert await caller.rpc("sum", 1, 2) == 3
        await caller.publish("missed", 3)
        await inbox.expect((3,))
    await component.close()


async def authenticated() -> None:
    async with rembus.connect(await wait_for_test() + "/ecdsa", authenticated=True) as component:
        assert await component.rpc("version")


async def main(*checks: Callable[[], Awaitable[None]]) -> None:
    for check in checks:
        await check()
        print(check.__name__, flush=True)


asyncio.run(main(publishes, requests, moved, oversize, keys, broker, reconnects, authenticated))
