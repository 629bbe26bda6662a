"""Runs RabbitMQ's Python client for AMQP 1.0. The arguments are HOST:PORT, a user and a password.

Each line of the standard input names a case, which is answered with one line. cases.txt has the answers.
"""

import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from rabbitmq_amqp_python_client import (
    AddressHelper,
    AMQPMessagingHandler,
    Connection,
    Converter,
    Environment,
    Event,
    Message,
    OutcomeState,
    QuorumQueueSpecification,
    ValidationCodeException,
)

ADDRESS, USER, PASSWORD = sys.argv[1:]
QUEUE = "python"
QUEUE_ADDRESS = AddressHelper.queue_address(QUEUE)


@contextmanager
def connect_and_declare() -> Iterator[Connection]:
    """The client writes the credit for a management reply just before the request. RabbitMQ ends the
    session if the request arrives first."""
    environment = Environment(uri=f"amqp://{USER}:{PASSWORD}@{ADDRESS}/")
    connection = environment.connection()
    connection.dial()
    connection.management().declare_queue(QuorumQueueSpecification(name=QUEUE))
    yield connection
    connection.management().delete_queue(QUEUE)
    environment.close()


class AllReceived(Exception):
    """Ends Consumer.run. Consumer.stop would end the whole connection."""


class Collector(AMQPMessagingHandler):
    def __init__(self, count: int) -> None:
        super().__init__()
        self.count = count
        self.bodies: list[str] = []

    def on_amqp_message(self, event: Event) -> None:
        self.bodies.append(Converter.bytes_to_string(event.message.body))
        self.delivery_context.accept(event)
        if len(self.bodies) == self.count:
            raise AllReceived


def consume(connection: Connection, count: int) -> list[str]:
    collector = Collector(count)
    consumer = connection.consumer(QUEUE_ADDRESS, message_handler=collector)
    with suppress(AllReceived):
        consumer.run()
    consumer.close()
    return collector.bodies


def declare(connection: Connection) -> str:
    info = connection.management().queue_info(QUEUE)
    return f"{info.name} {info.queue_type.value} {int(info.message_count)}"


def declare_differently(connection: Connection) -> str:
    try:
        connection.management().declare_queue(QuorumQueueSpecification(name=QUEUE, max_len=1))
    except ValidationCodeException as refusal:
        return refusal.msg
    return "declared"


def publish_and_consume(connection: Connection) -> str:
    publisher, bodies = connection.publisher(QUEUE_ADDRESS), [str(n) for n in range(100)]
    outcomes = [publisher.publish(Message(body=body.encode())).remote_state for body in bodies]
    in_order = consume(connection, len(bodies)) == bodies
    return f"accepted {outcomes.count(OutcomeState.ACCEPTED)}; in order {in_order}"


def anonymous_publisher(connection: Connection) -> str:
    connection.publisher().publish(AddressHelper.message_to_address_helper(Message(body=b"a"), QUEUE_ADDRESS))
    return consume(connection, 1)[0]


def main() -> None:
    cases = (declare, declare_differently, publish_and_consume, anonymous_publisher)
    by_name = {case.__name__: case for case in cases}
    for line in sys.stdin:
        with connect_and_declare() as connection:
            answer = by_name[line.strip()](connection)
        print(answer, flush=True)


if __name__ == "__main__":
    main()
