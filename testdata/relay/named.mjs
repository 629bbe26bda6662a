// Serves the topic "echo", and answers with its name. It prints its roles and the ids of AMQP requests, and never reconnects.
// Usage: node named.mjs URL CA-FILE NAME
import { readFileSync } from "node:fs";
import WebSocket from "ws";

const [url, caFile, name] = process.argv.slice(2);
const socket = new WebSocket(url, { ca: readFileSync(caFile), servername: "localhost" });
const send = (op) => socket.send(JSON.stringify([op]));

socket.on("open", () => send({ op: "serve", topic: "echo" }));
socket.on("message", (message) => {
  for (const { op, topic, id, from, role } of JSON.parse(message)) {
    if (id?.startsWith("amqp-")) console.log(id);
    else if (op === "head") send({ op, topic, id, to: from, data: name, done: true });
    else if (role) console.log(role);
  }
});
