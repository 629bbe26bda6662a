"""Sends a request to a queue, and prints "answered" when the reply has come.

The arguments are HOST:PORT, a user, a password, the queue, and the way of the reply: exclusive for a queue
that the broker names, or direct for RabbitMQ's direct reply-to.
"""

import sys

import pika


def call(address: str, user: str, password: str, queue: str, way: str) -> None:
    connection = pika.BlockingConnection(pika.URLParameters(f"amqp://{user}:{password}@{address}/%2F"))
    channel = connection.channel()
    if way == "direct":
        replies = "amq.rabbitmq.reply-to"
    else:
        replies = channel.queue_declare("", exclusive=True).method.queue
    channel.basic_consume(replies, lambda *_: channel.stop_consuming(), auto_ack=True)
    channel.basic_publish("", queue, b"request", pika.BasicProperties(reply_to=replies))
    channel.start_consuming()
    connection.close()
    print("answered")


if __name__ == "__main__":
    call(*sys.argv[1:])
