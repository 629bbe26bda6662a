"""Runs pika against RabbitMQ. The arguments are HOST:PORT, a user and a password.

Each line of the standard input names a case, which is answered with one line. cases.txt has the answers.
"""

import os
import sys

import pika
from pika.adapters.blocking_connection import BlockingChannel
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker

ADDRESS, USER, PASSWORD = sys.argv[1:]


def connect(password: str = PASSWORD) -> pika.BlockingConnection:
    return pika.BlockingConnection(pika.URLParameters(f"amqp://{USER}:{password}@{ADDRESS}/%2F"))


def new_queue(channel: BlockingChannel) -> str:
    channel.confirm_delivery()
    return channel.queue_declare("", exclusive=True).method.queue


def confirmed(channel: BlockingChannel) -> str:
    queue = new_queue(channel)
    for body in "abc":
        channel.basic_publish("", queue, body)
    return " ".join(channel.basic_get(queue, auto_ack=True)[2].decode() for _ in "abc")


def large(channel: BlockingChannel) -> str:
    queue, body = new_queue(channel), os.urandom(8 << 20)
    channel.basic_publish("", queue, body)
    return "unchanged" if channel.basic_get(queue, auto_ack=True)[2] == body else "changed"


def missing_queue(channel: BlockingChannel) -> str:
    try:
        channel.queue_declare("missing", passive=True)
    except ChannelClosedByBroker as refusal:
        return str(refusal.reply_code)
    return "declared"


def wrong_password(_: BlockingChannel) -> str:
    try:
        connect("wrong").close()
    except AMQPConnectionError as refusal:
        return "ACCESS_REFUSED" if "ACCESS_REFUSED" in repr(refusal) else repr(refusal)
    return "admitted"


def main() -> None:
    cases = {case.__name__: case for case in (confirmed, large, missing_queue, wrong_password)}
    with connect() as connection:
        for line in sys.stdin:
            print(cases[line.strip()](connection.channel()), flush=True)


if __name__ == "__main__":
    main()
