import sys

import rembus

node = rembus.node(sys.argv[1])
node.publish("news", "hello", 42, qos=rembus.QOS2)
print("1 + 2 =", node.rpc("add", 1, 2))
node.close()
