// Streams words to the topic "shout", and prints the parts of the response. Usage: node client.mjs URL WORD...
import WebSocket from "ws";

const [url, ...words] = process.argv.slice(2);
const socket = new WebSocket(url);
const send = (op) => socket.send(JSON.stringify([{ topic: "shout", id: "r1", ...op }]));

function fail(reason) {
  console.error(reason);
  process.exit(1);
}

// The relay does not report a server that dies after it has taken the request.
setTimeout(fail, 30_000, "no response within 30 s").unref();

socket.on("open", () => {
  send({ op: "head" });
  for (const data of words) send({ op: "body", data });
  send({ op: "body", done: true });
});
socket.on("message", (message) => {
  for (const { op, data, done, code, message: reason } of JSON.parse(message)) {
    if (code) fail(`${code}: ${reason}`);
    if (op === "body" && data !== undefined) console.log(data);
    if (done) socket.close();
  }
});
