"""The application of app.mjs on Qpid Proton, with the same arguments and events."""

import json
import sys

from proton import Event, Message, symbol
from proton.handlers import MessagingHandler
from proton.reactor import Container

URL, QUEUE, SENDER_KIND = sys.argv[1:]
SEND_INTERVAL_S = 0.1


def emit(event: str, **fields: object) -> None:
    print(json.dumps({"event": event, **fields}), flush=True)


class Application(MessagingHandler):
    def __init__(self) -> None:
        super().__init__()
        self.accepted = 0
        self.may_send = False
        self.latest: object = None

    def on_start(self, event: Event) -> None:
        self.container = event.container
        connection = self.container.connect(URL, allow_insecure_mechs=True)
        receiver = self.container.create_receiver(connection, QUEUE)
        self.sender = self.container.create_sender(connection, QUEUE if SENDER_KIND == "named" else None)
        for terminus in (receiver.source, self.sender.target):
            terminus.capabilities.put_object(symbol("queue"))
        self.container.schedule(SEND_INTERVAL_S, self)

    def on_timer_task(self, _: Event) -> None:
        if self.may_send and self.sender.credit > 0:
            self.may_send = False
            self.latest = self.sender.send(Message(address=QUEUE, durable=True, body=str(self.accepted)))
        self.container.schedule(SEND_INTERVAL_S, self)

    def on_link_opened(self, event: Event) -> None:
        if event.link.is_sender:
            self.may_send = True

    def on_accepted(self, event: Event) -> None:
        # After a reconnect, Proton may still send an earlier delivery of the same number.
        if event.delivery == self.latest:
            self.accepted += 1
            self.may_send = True

    def on_message(self, event: Event) -> None:
        emit("message", n=int(event.message.body))

    def on_connection_opened(self, _: Event) -> None:
        emit("connected")

    def on_disconnected(self, _: Event) -> None:
        self.may_send = False
        emit("disconnected")

    def on_link_error(self, event: Event) -> None:
        emit("error", what=str(event.link.remote_condition))

    def on_rejected(self, _: Event) -> None:
        emit("error", what="not accepted")

    on_released = on_rejected


if __name__ == "__main__":
    Container(Application()).run()
