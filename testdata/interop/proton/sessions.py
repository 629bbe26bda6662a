#!/usr/bin/python3
"""sessions.py URL USER PASSWORD COUNT own|shared runs four transacted workers on one connection.

Each link has a session of its own, as in .NET clients. Worker N takes COUNT messages from in.N, and
sends each to the queue out, by its own sender or by one that all share. The program prints "working"
once each worker has committed, and at the end the number of failed commits.
"""

import sys
from collections import deque

from proton import Delivery, Event, Message, Receiver, Sender, Session, symbol
from proton.handlers import MessagingHandler, TransactionHandler
from proton.reactor import Container, LinkOption

PREFETCH = 25
WORK_SECONDS = 0.05


class AsQueue(LinkOption):
    def apply(self, link: Sender | Receiver) -> None:
        terminus = link.target if link.is_sender else link.source
        terminus.capabilities.put_object(symbol("queue"))


class Worker(MessagingHandler, TransactionHandler):
    def __init__(self, client: "Client", number: int, sender: Sender) -> None:
        super().__init__(prefetch=0, auto_accept=False)
        self.client = client
        self.sender = sender
        self.held: deque[tuple[Delivery, Message]] = deque()
        self.committed = 0
        self.receiver = client.container.create_receiver(
            client.begin(), f"in.{number}", name="in", handler=self, options=AsQueue()
        )
        self.receiver.flow(PREFETCH)

    def on_message(self, event: Event) -> None:
        self.held.append((event.delivery, event.message))
        if len(self.held) == 1:
            self.declare()

    def declare(self) -> None:
        self.client.container.declare_transaction(self.client.connection, self, settle_before_discharge=True)

    def on_transaction_declared(self, event: Event) -> None:
        delivery, message = self.held[0]
        self.transaction = event.transaction
        self.transaction.send(self.sender, Message(body=message.body))
        self.transaction.accept(delivery)
        self.client.container.schedule(WORK_SECONDS, self)

    def on_timer_task(self, _: Event) -> None:
        self.transaction.commit()

    def on_transaction_committed(self, _: Event) -> None:
        self.committed += 1
        self.take_next()
        self.client.report()

    def on_transaction_commit_failed(self, _: Event) -> None:
        self.client.failed += 1
        self.take_next()

    def take_next(self) -> None:
        self.held.popleft()
        self.receiver.flow(1)
        if self.held:
            self.declare()


class Client(MessagingHandler):
    def on_start(self, event: Event) -> None:
        url, user, password, count, mode = sys.argv[1:]
        self.count = int(count)
        self.failed = 0
        self.is_working = False
        self.container = event.container
        self.connection = self.container.connect(
            url, user=user, password=password, allow_insecure_mechs=True, reconnect=False
        )
        senders = [
            self.container.create_sender(self.begin(), "out", name="out", options=AsQueue())
            for _ in range(1 if mode == "shared" else 4)
        ]
        self.workers = [Worker(self, i, senders[i % len(senders)]) for i in range(4)]

    def begin(self) -> Session:
        session = self.connection.session()
        session.open()
        return session

    def report(self) -> None:
        least = min(worker.committed for worker in self.workers)
        if least > 0 and not self.is_working:
            self.is_working = True
            print("working", flush=True)
        if least == self.count:
            print("failed commits:", self.failed, flush=True)
            self.connection.close()


Container(Client()).run()
