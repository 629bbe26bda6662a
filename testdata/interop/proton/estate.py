#!/usr/bin/python3
"""estate.py URL USER PASSWORD plays a shop with 40 queues and two transacted pipelines.

It prints "ready" once each queue has its backlog, and runs until its input is closed. Some queues
have a backlog that takes many minutes to consume, so a move of them stays under way.
"""

import os
import sys
import threading
from dataclasses import dataclass
from typing import Any

from proton import Connection, Event, Link, Message, Receiver, Sender, symbol
from proton.handlers import MessagingHandler, TransactionHandler
from proton.reactor import Container, LinkOption, Transaction

TICK = 0.5

# Each subject has its sender, its receiver, and the backlog of each of its queues.
SUBJECTS: dict[str, tuple[str, str, dict[str, int]]] = {
    "billing": (
        "checkout",
        "accounting",
        {"charges": 1800, "credits": 0, "invoices": 4600, "refunds": 0, "reminders": 1400},
    ),
    "carts": ("storefront", "checkout", {"abandoned": 3400, "created": 0, "updated": 0}),
    "catalog": ("back-office", "storefront", {"images": 1600, "prices": 0, "products": 0, "reviews": 0}),
    "mail": ("customer-care", "mailer", {"bounces": 0, "digests": 3000, "receipts": 0, "welcome": 0}),
    "payments": (
        "checkout",
        "payment-gateway",
        {"authorise": 0, "capture": 1500, "disputes": 0, "payouts": 0},
    ),
    "reports": ("back-office", "analytics", {"daily": 0, "funnel": 1500, "monthly": 0, "weekly": 0}),
    "shipping": ("warehouse", "carrier-bridge", {"labels": 0, "pickups": 0, "returns": 1900, "tracking": 0}),
    "stock": ("warehouse", "inventory", {"counts": 0, "low": 0, "moves": 2100, "reserved": 0}),
    "users": ("storefront", "customer-care", {"deleted": 0, "logins": 0, "signups": 0}),
}

# A pipeline's client reads the first queue and writes the others, in one transaction.
PIPELINES: dict[str, tuple[list[str], int]] = {
    "order-router": (["shop.approvals.in", "shop.approvals.ok", "shop.approvals.review"], 2200),
    "fraud-check": (["shop.checks.in", "shop.checks.out"], 0),
}


class AsQueue(LinkOption):
    def apply(self, link: Link) -> None:
        terminus = link.target if link.is_sender else link.source
        terminus.capabilities.put_object(symbol("queue"))


@dataclass
class Feed:
    sender: Sender
    owed: int


class Pipeline(MessagingHandler, TransactionHandler):
    """Passes on one message in each transaction, and begins at most one for each tick."""

    def __init__(self, container: Container, connection: Connection, queues: list[str]) -> None:
        super().__init__(prefetch=0, auto_accept=False)
        self.container, self.connection = container, connection
        self.receiver = container.create_receiver(connection, queues[0], options=AsQueue(), handler=self)
        self.senders = [
            container.create_sender(connection, q, options=AsQueue(), handler=self) for q in queues[1:]
        ]
        self.held: Any = None

    def tick(self) -> None:
        if self.held is None and self.receiver.credit == 0:
            self.receiver.flow(1)

    def on_message(self, event: Event) -> None:
        self.held = event.delivery
        self.container.declare_transaction(self.connection, handler=self)

    def on_transaction_declared(self, event: Event) -> None:
        transaction: Transaction = event.transaction
        for sender in self.senders:
            transaction.send(sender, Message(body="checked"))
        transaction.accept(self.held)
        transaction.commit()

    def on_transaction_committed(self, event: Event) -> None:
        self.held = None

    def on_transaction_commit_failed(self, event: Event) -> None:
        self.held = None


class Shop(MessagingHandler):
    def __init__(self, url: str, user: str, password: str) -> None:
        super().__init__(prefetch=0)
        self.login = {
            "url": url,
            "user": user,
            "password": password,
            "allow_insecure_mechs": True,
            "allowed_mechs": "PLAIN",
        }
        self.connections: dict[str, Connection] = {}
        self.feeds: list[Feed] = []
        self.receivers: list[Receiver] = []
        self.pipelines: list[Pipeline] = []
        self.is_ready = False

    def connect(self, container: Container, client: str) -> Connection:
        if client not in self.connections:
            self.connections[client] = container.connect(**self.login)
            self.connections[client].container = client
        return self.connections[client]

    def feed(self, container: Container, client: str, queue: str, backlog: int) -> None:
        self.feeds.append(
            Feed(container.create_sender(self.connect(container, client), queue, options=AsQueue()), backlog)
        )

    def consume(self, container: Container, client: str, queue: str) -> None:
        self.receivers.append(
            container.create_receiver(self.connect(container, client), queue, options=AsQueue())
        )

    def on_start(self, event: Event) -> None:
        container = event.container
        for subject, (sender, receiver, queues) in SUBJECTS.items():
            for name, backlog in queues.items():
                self.feed(container, sender, f"shop.{subject}.{name}", backlog)
                self.consume(container, receiver, f"shop.{subject}.{name}")
        for client, (names, backlog) in PIPELINES.items():
            self.feed(container, "checkout", names[0], backlog)
            self.pipelines.append(Pipeline(container, self.connect(container, client), names))
            for queue in names[1:]:
                self.consume(container, "warehouse", queue)
        container.schedule(TICK, self)

    def on_timer_task(self, event: Event) -> None:
        for feed in self.feeds:
            feed.owed += 1
            while feed.owed > 0 and feed.sender.credit > 0:
                feed.sender.send(Message(body="order"))
                feed.owed -= 1
        for receiver in self.receivers:
            receiver.flow(2 - receiver.credit)
        for pipeline in self.pipelines:
            pipeline.tick()
        if not self.is_ready and all(feed.owed == 0 for feed in self.feeds):
            self.is_ready = True
            print("ready", flush=True)
        event.container.schedule(TICK, self)


def exit_at_end_of_input() -> None:
    sys.stdin.read()
    os._exit(0)


threading.Thread(target=exit_at_end_of_input, daemon=True).start()
Container(Shop(*sys.argv[1:])).run()
