"""Publishes numbered messages to the queue jobs, and consumes them. Both connections reconnect.

The arguments are HOST:PORT, a user and a password. It takes the commands declare, start, count, slow, fast
and stop, and answers each with its counts. A fourth argument gives the queue's type.
"""

import json
import sys
import threading
import time
from collections.abc import Callable

import pika
from pika.adapters.blocking_connection import BlockingChannel
from pika.exceptions import AMQPError

ADDRESS, USER, PASSWORD = sys.argv[1:4]
QUEUE_ARGUMENTS = {"x-queue-type": sys.argv[4]} if len(sys.argv) > 4 else None


def connect() -> BlockingChannel:
    channel = pika.BlockingConnection(pika.URLParameters(f"amqp://{USER}:{PASSWORD}@{ADDRESS}/%2F")).channel()
    channel.queue_declare("jobs", durable=True, arguments=QUEUE_ARGUMENTS)
    return channel


def reconnecting(work: Callable[[BlockingChannel], None]) -> threading.Thread:
    def run() -> None:
        while True:
            try:
                return work(connect())
            except AMQPError as error:
                print(repr(error), file=sys.stderr)
                time.sleep(0.2)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    return thread


class Jobs:
    def __init__(self) -> None:
        self.sent = 0
        self.received: set[int] = set()
        self.is_slow = False
        self.is_stopped = False

    def publish(self, channel: BlockingChannel) -> None:
        channel.confirm_delivery()
        while not self.is_stopped:
            persistent = pika.BasicProperties(delivery_mode=2)
            channel.basic_publish("", "jobs", str(self.sent), persistent, mandatory=True)
            self.sent += 1
            time.sleep(0.02)

    def consume(self, channel: BlockingChannel) -> None:
        channel.basic_qos(prefetch_count=10)
        for method, _, body in channel.consume("jobs"):
            self.received.add(int(body))
            channel.basic_ack(method.delivery_tag)
            time.sleep(0.1 if self.is_slow else 0)

    def counts(self) -> str:
        sent = self.sent
        first_missing = next((n for n in range(sent) if n not in self.received), sent)
        return json.dumps({"sent": sent, "firstMissing": first_missing})


def main() -> None:
    jobs = Jobs()
    for command in map(str.strip, sys.stdin):
        if command == "declare":
            connect().connection.close()
        elif command == "start":
            reconnecting(jobs.consume)
            publisher = reconnecting(jobs.publish)
        elif command in ("slow", "fast"):
            jobs.is_slow = command == "slow"
        elif command == "stop":
            jobs.is_stopped = True
            publisher.join()
        print(jobs.counts(), flush=True)


main()
