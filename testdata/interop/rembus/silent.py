"""Plays one part in the tests of silent peers, with the Rembus client from PyPI.

Usage: silent.py PART URL/NAME. It prints "ready", and then a line for each call or publish that it gets.
The part "expose-on-cue" prints "ready" before it connects too, and then waits for a line of input.
"""

import asyncio
import contextlib
import itertools
import sys
import time

import rembus

PART, URL = sys.argv[1:3]
EVERY = 0.2


def work(number: int) -> int:
    print(number, flush=True)
    if PART == "block" and number == 5:
        time.sleep(50)
    return number


async def main() -> None:
    if PART == "expose-on-cue":
        print("ready", flush=True)
        sys.stdin.readline()
    component = await rembus.component(URL)

    async def call(number: int) -> None:
        with contextlib.suppress(Exception):  # Calls to a silent exposer time out.
            await component.rpc("work", number)

    if PART in ("expose", "expose-on-cue", "block"):
        await component.expose(work)
    if PART in ("subscribe", "block"):
        await component.subscribe(work, rembus.LastReceived, "news")
        await component.reactive()
    print("ready", flush=True)
    async with asyncio.TaskGroup() as calls:
        for number in itertools.count():
            if PART == "call":
                calls.create_task(call(-1))
            if PART == "publish":
                await component.publish("news", number, qos=rembus.QOS0)
            if PART == "publish-acknowledged":
                await component.publish("news", number, qos=rembus.QOS1)
            await asyncio.sleep(EVERY)


asyncio.run(main())
