// Sends amqp-value bodies one after the other, and tells the outcome of each and the body of its answer.
// --bodies is a JSON list. --answers is the address at which answers arrive; without it they go to a reply-to.
'use strict';

const { flags, emit, connect, close } = require('./lib');

const o = flags({ address: '', bodies: '[]', answers: '' });
const bodies = JSON.parse(o.bodies);
const connection = connect(o.url);
const receiver = connection.open_receiver(o.answers || { source: { dynamic: true } });
const sender = connection.open_sender(o.address);

/** @type {(target: object, name: string) => Promise<object>} */
const once = (target, name) => new Promise((resolve) => target.once(name, resolve));

sender.on('rejected', (context) => {
    emit('rejected', { description: context.delivery.remote_state.error.description });
    close(connection);
});

Promise.all([once(receiver, 'receiver_open'), once(sender, 'sendable')]).then(async () => {
    for (const [n, body] of bodies.entries()) {
        const done = Promise.all([once(receiver, 'message'), once(sender, 'accepted')]);
        sender.send({ body, message_id: `value-${n}`, reply_to: o.answers ? undefined : receiver.source.address });
        const [{ message }] = await done;
        emit('answer', { body: message.body, correlation: message.correlation_id, properties: message.application_properties });
    }
    close(connection);
});
