"""Runs the Rembus client and broker from PyPI against a mesh of routers.

Usage: shapes.py CHECK URL... REMBUS_DIR must name an empty directory. The program prints "ok" if the check
holds. After any other line, it waits for a line from the test.
"""

import asyncio
import logging
import socket
import sys
from collections.abc import Awaitable, Callable
from typing import Any

import duckdb
import rembus
import rembus.db

Arguments = tuple[Any, ...]


class Inbox:
    """Collects the arguments of publishes."""

    def __init__(self) -> None:
        self.got: list[Arguments] = []

    async def take(self, *args: Any) -> None:
        self.got.append(args)


async def subscribe(url: str, topic: str) -> Inbox:
    inbox = Inbox()
    component = await rembus.component(url)
    await component.subscribe(inbox.take, rembus.Now, topic)
    await component.reactive()
    return inbox


async def expect(want: dict[Inbox, list[Arguments]]) -> None:
    """Waits for the publishes, and then for a while for repeats."""
    for _ in range(300):
        if all(len(inbox.got) >= len(publishes) for inbox, publishes in want.items()):
            break
        await asyncio.sleep(0.05)
    await asyncio.sleep(0.5)
    for number, (inbox, publishes) in enumerate(want.items()):
        assert inbox.got == publishes, (number, inbox.got[:20], publishes)
        inbox.got.clear()


async def ask_test(line: str) -> list[str]:
    print(line, flush=True)
    return (await asyncio.to_thread(sys.stdin.readline)).split()


async def status_of(caller: Any, method: str) -> int:
    try:
        await caller.rpc(method)
    except rembus.RembusError as error:
        return int(error.status)
    return 0


async def reach(caller: Any, method: str) -> None:
    for _ in range(300):
        if await status_of(caller, method) == 0:
            return
        await asyncio.sleep(0.05)
    raise AssertionError(f"{caller} cannot call {method}")


async def settle(urls: list[str], name: str) -> list[Any]:
    """Returns a client at each URL, once all routers have learned of the earlier commands."""
    clients = [await rembus.component(f"{url}/{name}{i}") for i, url in enumerate(urls)]
    for client in clients:
        await client.expose(lambda: 0, client.rid)
        for other in clients:
            if other is not client:
                await reach(other, client.rid)
    return clients


async def calls(urls: list[str]) -> None:
    """A call fails at once if its exposers have stopped, and does not run when one returns."""
    for i, url in enumerate(urls):
        async with rembus.connect(f"{url}/payer{i}") as payer:
            await payer.expose(lambda: 0, "pay")
    callers = await settle(urls, "caller")
    for caller in callers:
        assert await status_of(caller, "pay") == 43
    runs = Inbox()
    payer = await rembus.component(f"{urls[0]}/payer0")
    await payer.expose(runs.take, "pay")
    await expect({runs: []})


async def restart(urls: list[str]) -> None:
    leaf = urls[1]
    publisher, _ = await settle(urls, "early")
    await publisher.publish("news", "too early", qos=rembus.QOS2)
    inbox = await subscribe(f"{leaf}/subscriber", "news")
    await settle(urls, "late")
    await ask_test("hide the leaf")
    for n in range(5):
        await publisher.publish("news", n, qos=rembus.QOS2)
    await ask_test("show the leaf")
    await expect({inbox: [(n,) for n in range(5)]})


async def subscribe_all(urls: list[str]) -> dict[Inbox, str]:
    topics = ["news", "*/temp", "room/*", "hall/temp"]
    return {
        await subscribe(f"{url}/s{url.split(':')[-1]}-{i}", topic): topic
        for url in urls
        for i, topic in enumerate(topics)
    }


async def publish_all(clients: list[Any], inboxes: dict[Inbox, str], qos: int = rembus.QOS2) -> None:
    """Each client's publishes reach each subscriber once."""
    want: dict[str, list[Arguments]] = {
        "news": [(0,), (2,)],
        "*/temp": [("room/temp", 21.5), ("room/temp", 21.5), ("hall/temp", 7)],
        "room/*": [("room/temp", 21.5), ("room/temp", 21.5)],
        "hall/temp": [(7,)],
    }
    for client in clients:
        await client.publish("news", 0)
        await client.publish("news", 2, qos=qos)
        for topic, value in want["*/temp"]:
            await client.publish(topic, value)
        await expect({inbox: want[topic] for inbox, topic in inboxes.items()})


async def publishes(urls: list[str]) -> None:
    inboxes = await subscribe_all(urls)
    await publish_all(await settle(urls, "client"), inboxes)


async def start_broker(upstream: str | None) -> tuple[Any, str]:
    # The broker's own database would download an extension of DuckDB.
    rembus.db.dbconnect = lambda _: duckdb.connect().execute("ATTACH ':memory:' AS rl; USE rl")
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    return await rembus.component(upstream, port=port), f"ws://127.0.0.1:{port}"


async def dialling(urls: list[str]) -> None:
    """The broker dials a router that has subscribers already."""
    inboxes = await subscribe_all(urls)
    _, url = await start_broker(f"{urls[0]}/python")
    inboxes |= await subscribe_all([url])
    await publish_all(await settle([*urls, url], "client"), inboxes)


async def cycle(_: list[str]) -> None:
    """Two linked routers dial the broker."""
    _, url = await start_broker(None)
    first, second = await ask_test(url)
    inboxes = await subscribe_all([second, url])
    at_first = await subscribe_all([first])
    clients = await settle([first, second, url], "client")
    await publish_all(clients, inboxes | at_first)
    await calls([first, second, url])
    await ask_test("stop the first")
    await publish_all(clients[1:], inboxes, rembus.QOS0)  # The broker would await acks of the lost link.


async def main(*checks: Callable[[list[str]], Awaitable[None]]) -> None:
    await next(check for check in checks if check.__name__ == sys.argv[1])(sys.argv[2:])
    print("ok", flush=True)
    await asyncio.Event().wait()  # The test ends the program.


logging.disable(logging.WARNING)  # The broker warns of each response to a command that it has flooded.
asyncio.run(main(calls, restart, publishes, dialling, cycle))
