// Serves the topic "shout": it answers each part of a request in capitals. Usage: node server.mjs URL
import WebSocket from "ws";

const socket = new WebSocket(process.argv[2]);
const send = (op) => socket.send(JSON.stringify([op]));

socket.on("open", () => send({ op: "serve", topic: "shout" }));
socket.on("message", (message) => {
  for (const { op, topic, id, from, data, done, role, code } of JSON.parse(message)) {
    if (op === "head" || op === "body") send({ op, topic, id, to: from, data: data?.toUpperCase?.(), done });
    else if (role || code) console.log(op, role ?? code);
  }
});
