#!/usr/bin/python3
"""send.py blocking|events|messenger|routed URL ADDRESS BODY sends one message with an API of Qpid Proton.

Each API keeps its defaults. The program prints what it then believes: "delivered", "failed", or
"unknown" if the API has sent the message pre-settled.
"""

import ctypes
import sys

from proton import Event, Message, ProtonException
from proton.handlers import MessagingHandler
from proton.reactor import Container
from proton.utils import BlockingConnection


def send_blocking(url: str, address: str, body: str) -> str:
    connection = BlockingConnection(url)
    try:
        connection.create_sender(address).send(Message(body=body))
    except ProtonException:
        return "failed"
    finally:
        connection.close()
    return "delivered"


class OneMessage(MessagingHandler):
    def __init__(self, url: str, body: str) -> None:
        super().__init__()
        self.url = url
        self.body = body
        self.is_sent = False
        self.belief = "failed"

    def on_start(self, event: Event) -> None:
        event.container.create_sender(self.url)

    def on_sendable(self, event: Event) -> None:
        if not self.is_sent:
            self.is_sent = True
            event.sender.send(Message(body=self.body))

    def on_accepted(self, event: Event) -> None:
        self.belief = "delivered"

    def on_settled(self, event: Event) -> None:
        event.connection.close()


def send_with_events(url: str, address: str, body: str) -> str:
    handler = OneMessage(f"{url}/{address}", body)
    Container(handler).run()
    return handler.belief


class Bytes(ctypes.Structure):
    _fields_ = (("size", ctypes.c_size_t), ("start", ctypes.c_char_p))


def send_by_messenger(url: str, address: str, body: str, target: str = "") -> str:
    """Calls the C library, since Proton's Python package no longer has a Messenger."""
    lib = ctypes.CDLL("libqpid-proton.so.11")
    for function in (lib.pn_messenger, lib.pn_message, lib.pn_message_body):
        function.restype = ctypes.c_void_p
    messenger = ctypes.c_void_p(lib.pn_messenger(None))
    message = ctypes.c_void_p(lib.pn_message())
    if target:
        lib.pn_messenger_route(messenger, address.encode(), f"{url}/{target}".encode())
    else:
        address = f"{url}/{address}"
    lib.pn_messenger_start(messenger)
    lib.pn_message_set_address(message, address.encode())
    lib.pn_data_put_string(ctypes.c_void_p(lib.pn_message_body(message)), Bytes(len(body), body.encode()))
    if lib.pn_messenger_put(messenger, message) < 0 or lib.pn_messenger_send(messenger, -1) < 0:
        return "failed"
    lib.pn_messenger_stop(messenger)
    return "unknown"


def send_by_route(url: str, address: str, body: str) -> str:
    """Sends by the Messenger's own route ADDRESS --> URL/in."""
    return send_by_messenger(url, address, body, "in")


APIS = {
    "blocking": send_blocking,
    "events": send_with_events,
    "messenger": send_by_messenger,
    "routed": send_by_route,
}

if __name__ == "__main__":
    print(APIS[sys.argv[1]](*sys.argv[2:]))
