"""Makes the numbered messages that a carrier could harm.

The arguments are HOST:PORT, a user, a password, a command, a number of messages, and the command's queues.
"""

import sys
from decimal import Decimal

import pika

ADDRESS, USER, PASSWORD, COMMAND, COUNT, *QUEUES = sys.argv[1:]

channel = pika.BlockingConnection(pika.URLParameters(f"amqp://{USER}:{PASSWORD}@{ADDRESS}/%2F")).channel()
channel.confirm_delivery()


def publish(queue: str, body: str, **properties: object) -> None:
    channel.basic_publish(
        "", queue, body, pika.BasicProperties(delivery_mode=2, **properties), mandatory=True
    )


def retry(count: int, waiting: str, work: str) -> None:
    """Lets each message die once in the waiting queue, and publishes it there again with its headers."""
    for n in range(count):
        publish(waiting, str(n), expiration="1")
    for _, (method, properties, body) in zip(range(count), channel.consume(work), strict=False):
        publish(waiting, body.decode(), headers=properties.headers, expiration="8000")
        channel.basic_ack(method.delivery_tag)


def copy(count: int, queue: str, other: str) -> None:
    for n in range(count):
        publish(queue, str(n), headers={"CC": [other]})


def decimal(count: int, queue: str) -> None:
    for n in range(count):
        publish(queue, str(n), headers={"price": Decimal("1.5")} if n % 10 == 9 else None)


def take(count: int, queue: str) -> None:
    """Prints the bodies of so many messages, and removes them from the queue."""
    for _, (method, _, body) in zip(range(count), channel.consume(queue), strict=False):
        print(body.decode(), end=" ")
        channel.basic_ack(method.delivery_tag)


{"retry": retry, "copy": copy, "decimal": decimal, "take": take}[COMMAND](int(COUNT), *QUEUES)
channel.connection.close()
