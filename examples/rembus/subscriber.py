import sys

import rembus


def add(x: int, y: int) -> int:
    return x + y


node = rembus.node(sys.argv[1])
node.subscribe(print, topic="news")
node.reactive()  # Publishes arrive only after this.
node.expose(add)
node.wait()
