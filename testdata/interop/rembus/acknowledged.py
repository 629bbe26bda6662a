"""Sends what asks for an answer, and prints a line for each answer and for each copy at a second subscriber.

Usage: acknowledged.py URL COUNT. A URL with /router/manager takes events of the type temp. Any other takes Rembus
publishes on the topic temp: of QoS 1 and 2 in turn, and again every half second until they are acknowledged.
"""

import asyncio
import json
import sys

import websockets
from component import PUBLISH, QOS1, QOS2, Component


def say(line: str) -> None:
    print(line, flush=True)


async def publish(url: str, count: int) -> None:
    publisher, subscriber = await Component.connect(url, "publisher"), await Component.connect(url)
    await subscriber.subscribe("temp")
    await subscriber.reactive()

    async def send(number: int) -> None:
        message_id = publisher.new_id()
        ack = publisher.waiting[message_id] = asyncio.get_running_loop().create_future()
        while not ack.done():
            await publisher.send(PUBLISH | (QOS1, QOS2)[number % 2], message_id, "temp", [f"reading {number}"])
            await asyncio.wait([ack], timeout=0.5)
        ack.result()
        say("accepted")

    async def listen() -> None:
        while True:
            await subscriber.next(timeout=None)
            say("copy")

    await asyncio.gather(listen(), *map(send, range(count)))


async def send_events(url: str, count: int) -> None:
    async with websockets.connect(url) as socket:
        await socket.send(json.dumps({"op": "hello", "name": "sender", "protocol": 1}))
        await socket.send(json.dumps({"op": "types", "shareable": ["temp"]}))
        await socket.send(json.dumps({"op": "subscribe", "type": "temp", "direction": "request", "from_time": "now"}))
        for n in range(count):
            await socket.send(json.dumps({"op": "event", "ref": n, "id": str(n), "type": "temp", "data": {"is": f"reading {n}"}}))
        async for text in socket:
            frame = json.loads(text)
            if line := {"event": "copy", "accepted": "accepted", "error": frame.get("code")}.get(frame["op"]):
                say(line)


asyncio.run((send_events if "/router/manager" in sys.argv[1] else publish)(sys.argv[1], int(sys.argv[2])))
