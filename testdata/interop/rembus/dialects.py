"""What rembus.python 0.8 and rembus.js 0.1 send, and what they need to get, side by side. Arguments: the URLs of two linked brokers; the first has the pin
1122aabb, and lets a name connect again. Each line printed is one check that held."""

import asyncio
import hashlib
import json
import math
import sys
import uuid

import cbor2
import websockets
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from component import ADMIN, IDENTITY, PUBLISH, QOS1, QOS2, REGISTER, RPC, Component, Failed

A, B = sys.argv[1:3]
SLOT = 0x40


class Watched(Component):
    """Keeps the latest frame of each type."""

    def __init__(self):
        self.last = {}

    async def take(self, m):
        self.last[m[0] & 15] = m
        await super().take(m)


class JS(Watched):
    """Ids are UUIDs, and the length of a map has two bytes."""

    def new_id(self):
        return uuid.uuid4().bytes

    async def send(self, *frame):
        b = cbor2.dumps(list(frame))
        if frame[0] == ADMIN:
            pairs = cbor2.dumps(frame[3])
            b = b[: -len(pairs)] + bytes([0xB9, 0, len(frame[3])]) + pairs[1:]
        await self.t.send(b)


async def status(awaited):
    try:
        await awaited
    except Failed as e:
        return e.status
    return 0


async def node(name):
    """A component of rembus.python that listens too."""
    c = await Watched.connect(A)
    await c.ask(IDENTITY, name, {"ws": 9202})
    return c


async def python_gets_ids_of_eight_bytes():
    py, js = await Watched.connect(A, "py1"), await JS.connect(A, "js1")
    await py.expose("twice", lambda x: 2 * x)
    await js.admin("t1", "subscribe")
    assert await js.rpc("twice", 21) == 42
    assert len(py.last[ADMIN][1]) == 8 and len(py.last[RPC][1]) == 8, py.last


async def js_gets_publishes_without_flags():
    py, js = await Component.connect(A), await JS.connect(A)
    js.answers_acks = False
    await js.admin("t2", "subscribe")
    await js.reactive()
    for qos in QOS1, QOS2:
        await py.publish("t2", qos, qos=qos)
        await js.next()
        assert js.last[PUBLISH] == [PUBLISH, "t2", [qos]], js.last


async def js_registers():
    js, key = await JS.connect(A), rsa.generate_private_key(65537, 2048)
    public = cbor2.CBORTag(64, key.public_key().public_bytes(serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo))
    for pin, tenant, want in ("bbaa2210", None, 10), ("bbaa2211", None, 0), ("bbaa2211", cbor2.undefined, 60):
        js.new_id = lambda: bytes.fromhex(pin) + uuid.uuid4().bytes[4:]
        assert await status(js.ask(REGISTER, "js3", tenant, public, 1)) == want
    await JS.connect(A, "js3", key=key)


async def a_hashed_pin_is_for_one_name():
    c, key = await Component.connect(A), ec.generate_private_key(ec.SECP256R1())
    pin = hashlib.sha256(cbor2.dumps(["1122aabb", "py4"])).digest()
    assert [await status(c.register(name, pin, key)) for name in ("other", "py4")] == [10, 0]


async def marks_of_128_bits():
    n, other, mark = await node("py5"), await Component.connect(A, "other5"), uuid.uuid4().int
    await n.admin("t5", "subscribe", msg_from=0.0, rmark=[mark], touch=["py5"])
    assert (await other.floods.get())[1]["rmark"][0] == mark


async def a_long_touch_is_not_passed_on():
    c, other = await Component.connect(A), await Component.connect(A, "other6")
    await c.admin("t6", "subscribe", touch=["x" * 100] * 1000)
    assert len((await other.floods.get())[1]["touch"]) < 100


async def a_setup_leaves_those_behind_a_node():
    n, c = await node("py7"), await Component.connect(A)
    await n.expose("behind", lambda: 7)
    n.methods["python_service_install"] = lambda: "installed"
    await n.admin("__config__", "setup", exposers=["python_service_install"], subscribers=[])
    assert await c.rpc("behind") == 7
    assert await status(c.rpc("python_service_install")) == 42


async def who_is_overwritten_is_told():
    first = await Component.connect(A, "py8")
    await Component.connect(A, "py8")
    await first.reader
    assert first.t.ws.close_code == 4000, first.t.ws.close_code


async def a_direct_request_has_arrived():
    member, c = await Watched.connect(A, "pool9@a"), await Component.connect(A)
    await member.expose("m9", lambda: 9)
    assert await c.rpc("m9", target="pool9") == 9 and member.last[RPC][3] is None, member.last


async def equal_ids_cross_routers():
    pub, sub = await Component.connect(A), await Watched.connect(B)
    await sub.subscribe("t10")
    await sub.reactive()
    await sub.expose("ready10", lambda: True)
    while await status(pub.rpc("ready10")) != 0:
        pass
    id = (1234).to_bytes(8, "little")
    for n, flags in enumerate([SLOT, SLOT, QOS1, QOS1]):
        await pub.send(PUBLISH | flags, id, "t10", [n])
        await sub.next()
        assert sub.last[PUBLISH] == [PUBLISH | flags, id, "t10", [n]], sub.last


async def in_json():
    ws, c = await websockets.connect(A), await Component.connect(A)

    async def ask(method, params):
        await ws.send(json.dumps({"jsonrpc": "2.0", "id": 7, "method": method, "params": params}))
        return json.loads(await ws.recv())["result"]["data"]

    await c.expose("a/b", lambda: 11)
    await ask("__identity__", {"type": IDENTITY, "cid": "py11", "meta": {}})
    assert await ask("a/b", []) == 11
    await ask("t11", {"type": ADMIN, "data": {"cmd": "subscribe", "msg_from": 0.0}})
    await ask("__config__", {"type": ADMIN, "data": {"cmd": "reactive", "status": True}})
    await c.subscribe("t11", math.inf)
    assert json.loads(await ws.recv())["params"]["data"]["msg_from"] > 1e300
    await c.send(PUBLISH | SLOT, c.new_id(), "t11", [1])
    assert json.loads(await ws.recv()) == {"jsonrpc": "2.0", "method": "t11", "params": [1], "data": [1]}


CHECKS = [
    python_gets_ids_of_eight_bytes, js_gets_publishes_without_flags, js_registers, a_hashed_pin_is_for_one_name, marks_of_128_bits,
    a_long_touch_is_not_passed_on, a_setup_leaves_those_behind_a_node, who_is_overwritten_is_told, a_direct_request_has_arrived,
    equal_ids_cross_routers, in_json,
]


async def main():
    for check in CHECKS:
        await check()
        print(check.__name__, flush=True)
    print("done", flush=True)


if __name__ == "__main__":
    asyncio.run(main())
