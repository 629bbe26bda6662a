// Attaches links as RabbitMQ's JavaScript client does, with the library that it is built on. Its expiry policies are not those of AMQP.
//
//   node cases.mjs HOST:PORT USER PASSWORD
//
// It reads the name of a case from each line, and answers with a line.
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { createInterface } from "node:readline";
import rhea from "rhea";

const [address, username, password] = process.argv.slice(2);
const [host, port] = address.split(":");

const termini = (address) => ({
  source: { address: address ?? "", expiry_policy: "LINK_DETACH", durable: 0 },
  target: { address, expiry_policy: "SESSION_END", durable: 0 },
});

async function openSender(connection, options) {
  const sender = connection.open_sender(options);
  await once(sender, "sendable");
  return sender;
}

async function openReceiver(connection, options) {
  const receiver = connection.open_receiver(options);
  await once(receiver, "receiver_open");
  return receiver;
}

/** Sends a message, and returns its outcome and, if that is accepted, the body that the receiver gets. */
async function carry(sender, message, receiver) {
  const arrival = once(receiver, "message");
  sender.send(message);
  const outcome = await Promise.any(["accepted", "rejected", "released"].map((name) => once(sender, name).then(() => name)));
  return outcome === "accepted" ? `accepted; got ${(await arrival)[0].message.body}` : outcome;
}

/** Declares a new queue, and returns its address and the status. */
async function declare(connection) {
  const pair = { ...termini("/management"), name: "management", snd_settle_mode: 1, rcv_settle_mode: 0, properties: { paired: true } };
  const requests = await openSender(connection, pair);
  const replies = await openReceiver(connection, pair);
  await openSender(connection, termini("/exchanges/amq.direct")); // The credit for the reply is out after this round trip.
  const queue = `/queues/${randomUUID()}`;
  requests.send({ message_id: "1", to: queue, subject: "PUT", reply_to: "$me", body: { durable: true } });
  const [{ message }] = await once(replies, "message");
  return { queue, status: message.subject };
}

const cases = {
  declare: async (connection) => (await declare(connection)).status,

  async publish_and_consume(connection) {
    const { queue } = await declare(connection);
    return carry(await openSender(connection, termini(queue)), { body: "hello" }, await openReceiver(connection, termini(queue)));
  },

  async anonymous_publisher(connection) {
    const { queue } = await declare(connection);
    return carry(await openSender(connection, termini()), { to: queue, body: "hello" }, await openReceiver(connection, termini(queue)));
  },

  async reply_to_own_volatile_queue(connection) {
    const source = { dynamic: true, expiry_policy: "link-detach", capabilities: ["rabbitmq:volatile-queue"] };
    const replies = await openReceiver(connection, { source, snd_settle_mode: 1 });
    return carry(await openSender(connection, termini()), { to: replies.source.address, body: "reply" }, replies);
  },
};

for await (const name of createInterface({ input: process.stdin })) {
  const connection = rhea.connect({ host, port, username, password, reconnect: false });
  console.log(await cases[name](connection));
  connection.close();
}
