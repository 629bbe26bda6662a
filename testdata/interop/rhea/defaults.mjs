// Sends one message with rhea's defaults, and prints what it then believes: "delivered" or "failed".
//
//   node defaults.mjs URL ADDRESS BODY
import rhea from "rhea";

const [url, address, body] = process.argv.slice(2);
const { hostname, port } = new URL(url);
const connection = rhea.connect({ host: hostname, port: Number(port) });
const sender = connection.open_sender(address);
let belief = "failed";

sender.once("sendable", () => sender.send({ body }));
sender.once("accepted", () => {
  belief = "delivered";
});
sender.once("settled", () => connection.close());
connection.once("connection_close", () => console.log(belief));
