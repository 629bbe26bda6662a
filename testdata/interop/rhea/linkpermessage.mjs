// Opens a link for each message, sends, and closes the link at once.
//
//   node linkpermessage.mjs HOST:PORT ADDRESS COUNT
//
// It prints a line of JSON after every 100 messages. The last line says how many deliveries were settled, and how many of them had an outcome.
import rhea from "rhea";

const [endpoint, address, count] = process.argv.slice(2);
const [host, port] = endpoint.split(":");
const connection = rhea.connect({ host, port: Number(port), reconnect: false });
/** @type {import("rhea").Delivery[]} */
const deliveries = [];

function sendNext() {
  const sender = connection.open_sender(address);
  sender.once("sendable", () => {
    deliveries.push(sender.send({ body: "x" }));
    sender.close();
    if (deliveries.length % 100 === 0) {
      console.log(JSON.stringify({ event: "progress" }));
    }
  });
  sender.once("sender_close", deliveries.length + 1 < Number(count) ? sendNext : report);
}

function report() {
  const settled = deliveries.filter((d) => d.remote_settled).length;
  const outcomes = deliveries.filter((d) => d.remote_state).length;
  console.log(JSON.stringify({ event: "done", settled, outcomes }));
  connection.close();
}

sendNext();
