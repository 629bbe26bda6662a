// An application that sends numbered messages to a queue, one at a time, and consumes them. It leaves reconnecting to rhea, which
// retries connections and not links. A message whose outcome was lost with the connection is sent again.
//
//   node app.mjs URL QUEUE named|anonymous
//
// It prints the events "connected", "message", "disconnected" and "error" as lines of JSON.
import rhea from "rhea";

const SEND_INTERVAL_MS = 100;

const [url, queue, senderKind] = process.argv.slice(2);
const { hostname, port, username, password } = new URL(url);
const emit = (event, fields) => console.log(JSON.stringify({ event, ...fields }));

const connection = rhea.connect({ host: hostname, port, username, password });
connection.open_receiver({ source: { address: queue, capabilities: ["queue"] } });
const sender = connection.open_sender({ target: { address: senderKind === "named" ? queue : undefined, capabilities: ["queue"] } });

let accepted = 0;
let maySend = false;

setInterval(() => {
  if (maySend && sender.sendable()) {
    maySend = false;
    sender.send({ to: queue, durable: true, body: String(accepted) });
  }
}, SEND_INTERVAL_MS);

rhea.on("connection_open", () => emit("connected"));
rhea.on("sender_open", () => {
  maySend = true;
});
rhea.on("accepted", () => {
  accepted++;
  maySend = true;
});
rhea.on("message", ({ message }) => emit("message", { n: Number(message.body) }));
rhea.on("disconnected", () => {
  maySend = false;
  emit("disconnected");
});
for (const what of ["sender_error", "receiver_error", "rejected", "released"]) {
  rhea.on(what, () => emit("error", { what }));
}
