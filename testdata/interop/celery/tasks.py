"""A Celery application on the quorum queue jobs, with delayed tasks, retries and a time limit.

The arguments are the role, HOST:PORT, a user, a password, and a file to which the worker adds a line for
each task that has run. The role is worker or publisher. The publisher takes the commands start, count and
stop, and answers each with its counts. A task counts only if it has run with its time limit.
"""

import json
import sys
import threading
import time
from pathlib import Path

from celery import Celery, Task
from celery.signals import worker_ready
from kombu import Exchange, Queue
from kombu.exceptions import OperationalError

ROLE, ADDRESS, USER, PASSWORD, RESULTS = sys.argv[1:]
TIME_LIMIT = 77

app = Celery("tasks", broker=f"amqp://{USER}:{PASSWORD}@{ADDRESS}//")
app.conf.update(
    task_queues=[
        Queue("jobs", Exchange("tasks", "topic"), "jobs", queue_arguments={"x-queue-type": "quorum"})
    ],
    task_default_queue="jobs",
    task_default_queue_type="quorum",
    task_default_exchange="tasks",
    task_default_exchange_type="topic",
    task_default_routing_key="jobs",
    task_acks_late=True,
    broker_transport_options={"confirm_publish": True},
    worker_enable_remote_control=False,
)


@app.task(name="work", bind=True)
def work(self: Task, number: int) -> None:
    if number % 3 == 2 and self.request.retries == 0:
        raise self.retry(countdown=5)
    if TIME_LIMIT in (self.request.timelimit or ()):
        with Path(RESULTS).open("a") as results:
            results.write(f"{number}\n")


@worker_ready.connect
def say_ready(**_: object) -> None:
    print("ready", file=sys.__stdout__, flush=True)  # Celery has redirected sys.stdout.


class Publisher(threading.Thread):
    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.sent = 0
        self.is_stopped = False

    def run(self) -> None:
        while not self.is_stopped:
            try:
                delay = 7 if self.sent % 3 == 1 else None
                work.apply_async([self.sent], countdown=delay, time_limit=TIME_LIMIT)
                self.sent += 1
            except (OperationalError, OSError) as error:
                print(repr(error), file=sys.stderr)
            time.sleep(0.1)

    def counts(self) -> str:
        sent = self.sent
        done = set(map(int, Path(RESULTS).read_text().split()))
        first_missing = next((n for n in range(sent) if n not in done), sent)
        return json.dumps({"sent": sent, "received": len(done), "firstMissing": first_missing})


def publish() -> None:
    publisher = Publisher()
    for command in map(str.strip, sys.stdin):
        if command == "start":
            publisher.start()
        elif command == "stop":
            publisher.is_stopped = True
            publisher.join()
        print(publisher.counts(), flush=True)


if ROLE == "worker":
    alone = ["--without-gossip", "--without-mingle", "--without-heartbeat"]
    app.worker_main(["--quiet", "worker", "--pool=solo", *alone])
else:
    publish()
