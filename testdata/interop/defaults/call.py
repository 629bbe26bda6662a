#!/usr/bin/python3
"""call.py URL ADDRESS BODY sends a request with Qpid Proton's blocking API, and accepts the reply.

The program prints "delivered" once it has accepted the reply.
"""

import sys

from proton import Message
from proton.utils import BlockingConnection


def call(url: str, address: str, body: str) -> None:
    connection = BlockingConnection(url)
    replies = connection.create_receiver(None, dynamic=True)
    connection.create_sender(address).send(Message(reply_to=replies.remote_source.address, body=body))
    replies.receive()
    replies.accept()  # This raises IndexError if the reply has come pre-settled.
    connection.close()
    print("delivered")


if __name__ == "__main__":
    call(*sys.argv[1:])
