"""Runs components of the Rembus client from PyPI through a balancer, and prints what they do as JSON.

Usage: balanced.py URL. REMBUS_DIR must name an empty directory. The line "go" starts the publishes and calls,
and "pause" ends them. After "probe" the program reports when both subscribers can be reached.
"burst FIRST COUNT" publishes that many numbers at once.
"""

import asyncio
import itertools
import json
import sys
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import rembus

URL = sys.argv[1]
SUBSCRIBERS = {"now": rembus.Now, "last": rembus.LastReceived}


def report(event: str, **members: object) -> None:
    print(json.dumps({"event": event, **members}), flush=True)


def double(number: int) -> int:
    return 2 * number


async def subscribe(name: str, probes: set[tuple[str, int]]) -> Any:
    async def count(number: int) -> None:
        report("received", receiver=name, number=number)

    async def probe(number: int) -> None:
        probes.add((name, number))

    component = await rembus.component(f"{URL}/{name}")
    await component.subscribe(count, SUBSCRIBERS[name])
    await component.subscribe(probe)
    await component.reactive()
    return component


async def repeat(
    running: asyncio.Event, step: Callable[[int], Awaitable[None]]
) -> None:
    """Runs numbered steps. One that fails, as while its member restarts, reports nothing."""
    for number in itertools.count(1):
        await running.wait()
        with suppress(Exception):
            await asyncio.wait_for(step(number), 3)
        await asyncio.sleep(0.02)


async def main() -> None:
    probes: set[tuple[str, int]] = set()
    probe_numbers = itertools.count()
    subscribers = [await subscribe(name, probes) for name in SUBSCRIBERS]
    publisher = await rembus.component(f"{URL}/publisher")
    server = await rembus.component(f"{URL}/server")
    await server.expose(double)

    async def publish(number: int) -> None:
        await publisher.publish("count", number, qos=rembus.QOS2)
        report("acknowledged", number=number)

    async def call(number: int) -> None:
        if await publisher.rpc("double", number) == 2 * number:
            report("called")
        if await publisher.direct("server", "double", number) == 2 * number:
            report("called by name")

    async def probe() -> None:
        for number in probe_numbers:
            with suppress(Exception):
                await publisher.publish("probe", number)
            await asyncio.sleep(0.2)
            if all((name, number) in probes for name in SUBSCRIBERS):
                return

    running = asyncio.Event()
    tasks = [asyncio.create_task(repeat(running, step)) for step in (publish, call)]
    await probe()
    while line := (await asyncio.to_thread(sys.stdin.readline)).strip():
        if line == "go":
            running.set()
        elif line == "pause":
            running.clear()
        elif line.startswith("burst "):
            first, count = map(int, line.split()[1:])
            await asyncio.gather(*map(publish, range(first, first + count)))
        else:
            await probe()
            report("probed")
    for task in tasks:
        task.cancel()
    for component in (*subscribers, publisher, server):
        await component.close()


asyncio.run(main())
