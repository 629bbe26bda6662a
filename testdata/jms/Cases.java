import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.DeliveryMode;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Queue;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Enumeration;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.StringJoiner;
import java.util.TreeSet;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/**
 * Uses the features of JMS at ActiveMQ Artemis. Usage: Cases URL USER PASSWORD.
 *
 * <p>Each line of the input names a case. The program answers with one line, which says what the
 * case has observed. cases.txt has the right answers. A case uses addresses of its own, and can
 * run once on a broker.
 */
public final class Cases {
    /** How long a message that must come may take, in ms. Only a failing case waits that long. */
    private static final long PATIENCE = 20_000;

    private final String url;
    private final String user;
    private final String password;
    private final List<Connection> connections = new ArrayList<>();
    private final StringJoiner observed = new StringJoiner("; ");

    private interface Action {
        void run() throws JMSException;
    }

    private Cases(String url, String user, String password) {
        this.url = url;
        this.user = user;
        this.password = password;
    }

    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String name; (name = input.readLine()) != null; ) {
            var cases = new Cases(args[0], args[1], args[2]);
            try {
                cases.run(name);
                for (Connection connection : cases.connections) {
                    connection.close();
                }
            } catch (JMSException | RuntimeException e) {
                e.printStackTrace();
                cases.note("FAILED", e);
            }
            System.out.println(cases.observed);
        }
    }

    private void run(String name) throws JMSException, InterruptedException {
        switch (name) {
            case "queue" -> queue();
            case "anonymous producer" -> anonymousProducer();
            case "no prefetch" -> noPrefetch();
            case "recover" -> recover();
            case "topic" -> topic();
            case "selector" -> selector();
            case "browser" -> browser();
            case "durable subscription" -> durableSubscription();
            case "shared subscription" -> sharedSubscription();
            case "shared durable subscription" -> sharedDurableSubscription();
            case "client id in use" -> clientIdInUse();
            case "temporary queue" -> temporaryQueue();
            case "commit" -> commit();
            case "rollback" -> rollback();
            case "two transactions" -> twoTransactions();
            case "message groups" -> messageGroups();
            case "delayed delivery" -> delayedDelivery();
            case "20 MiB" -> largeMessage();
            case "transacted Spring listener" -> springListener();
            case "wrong password" -> wrongPassword();
            case "refused address" -> refusedAddress();
            case "transaction away from home" -> transactionAway();
            case "transaction at two brokers" -> transactionAtTwoBrokers();
            default -> throw new IllegalArgumentException("no such case: " + name);
        }
    }

    private void queue() throws JMSException {
        Session session = session();
        Queue queue = session.createQueue("queue");
        Message sent = session.createTextMessage("urgent");
        sent.setJMSCorrelationID("c-1");
        sent.setJMSType("order");
        sent.setIntProperty("amount", 42);
        send(session, queue, "a", "b");
        session.createProducer(queue).send(sent, DeliveryMode.NON_PERSISTENT, 9, 0);
        send(session, queue, "c");

        MessageConsumer consumer = session.createConsumer(queue, "amount IS NOT NULL");
        Message got = next(consumer);
        note("same id", sent.getJMSMessageID().equals(got.getJMSMessageID()));
        note("headers", List.of(got.getJMSDestination(), got.getJMSCorrelationID(), got.getJMSType(), got.getJMSPriority()));
        Set<String> properties = new TreeSet<>();
        for (Enumeration<?> names = got.getPropertyNames(); names.hasMoreElements(); ) {
            String name = (String) names.nextElement();
            properties.add(name + "=" + got.getObjectProperty(name));
        }
        note("properties", properties);
        note("others", takeAll(session.createConsumer(queue), 3));
    }

    private void anonymousProducer() throws JMSException {
        Session session = session();
        MessageProducer producer = session.createProducer(null);
        List<String> names = List.of("anonymous.1", "anonymous.2");
        for (String name : names) {
            producer.send(session.createQueue(name), session.createTextMessage("for " + name));
        }
        for (String name : names) {
            note(name, takeAll(session.createConsumer(session.createQueue(name)), 1));
        }
    }

    /** A consumer without prefetch must leave every message that it has not asked for to others. */
    private void noPrefetch() throws JMSException {
        Session session = connect("?jms.prefetchPolicy.all=0", null).createSession();
        Queue queue = session.createQueue("pull");
        MessageConsumer first = session.createConsumer(queue);
        MessageConsumer second = session.createConsumer(queue);
        note("empty", first.receive(50));
        send(session, queue, "a", "b", "c");
        note("second", take(second, 1));
        note("first", take(first, 1));
        note("second", takeAll(second, 1));
    }

    private void recover() throws JMSException {
        Connection connection = connect("", null);
        Session session = connection.createSession(Session.CLIENT_ACKNOWLEDGE);
        Queue queue = session.createQueue("recover");
        send(session, queue, "a", "b");
        MessageConsumer consumer = session.createConsumer(queue);
        next(consumer).acknowledge();
        note("unacknowledged", take(consumer, 1));
        session.recover();
        note("recovered", take(consumer, 1));
        connection.close();
        note("next consumer", takeAll(session().createConsumer(queue), 1));
    }

    private void topic() throws JMSException {
        Session here = session();
        Session there = session();
        Topic topic = here.createTopic("topic");
        send(here, topic, "before");
        MessageConsumer first = here.createConsumer(topic);
        MessageConsumer second = there.createConsumer(topic);
        MessageConsumer noLocal = here.createConsumer(topic, null, true);
        send(here, topic, "here");
        send(there, topic, "there");
        note("first", takeAll(first, 2));
        note("second", takeAll(second, 2));
        note("noLocal", takeAll(noLocal, 1));
    }

    private void selector() throws JMSException {
        Session session = session();
        Queue queue = session.createQueue("selector");
        MessageProducer producer = session.createProducer(queue);
        for (int n = 1; n <= 6; n++) {
            Message message = session.createTextMessage("m" + n);
            message.setIntProperty("n", n);
            message.setStringProperty("colour", n % 2 == 0 ? "red" : "blue");
            producer.send(message);
        }
        note("selected", takeAll(session.createConsumer(queue, "colour = 'red' AND n > 2"), 2));
        note("left", takeAll(session.createConsumer(queue), 4));
    }

    private void browser() throws JMSException {
        Session session = session();
        Queue queue = session.createQueue("browser");
        send(session, queue, "a", "b", "c");
        note("browsed", browse(session, queue));
        note("received", takeAll(session.createConsumer(queue), 3));
        note("browsed", browse(session, queue));
    }

    private void durableSubscription() throws JMSException {
        Connection first = connect("", "subscriber");
        Session session = first.createSession();
        Topic topic = session.createTopic("durable");
        session.createDurableConsumer(topic, "news").close();
        first.close();
        send(session(), topic, "while away");

        Connection second = connect("", "subscriber");
        MessageConsumer consumer = second.createSession().createDurableConsumer(topic, "news");
        note("kept", takeAll(consumer, 1));
        second.close();

        // A client that has not subscribed on this connection must ask the broker for the source.
        Session third = connect("", "subscriber").createSession();
        third.unsubscribe("news");
        note("unsubscribe again", failureOf(() -> third.unsubscribe("news")));
        send(session(), topic, "unsubscribed");
        note("kept", takeAll(third.createDurableConsumer(topic, "news"), 0));
    }

    private void sharedSubscription() throws JMSException {
        Session here = pullSession();
        Topic topic = here.createTopic("shared");
        MessageConsumer first = here.createSharedConsumer(topic, "workers");
        MessageConsumer second = pullSession().createSharedConsumer(topic, "workers");
        MessageConsumer other = here.createSharedConsumer(topic, "auditors");
        send(here, topic, "a", "b");
        note("first", take(first, 1));
        note("second", takeAll(second, 1));
        note("other subscription", takeAll(other, 2));
    }

    private void sharedDurableSubscription() throws JMSException {
        Connection connection = connect("", null);
        Session session = connection.createSession();
        Topic topic = session.createTopic("shared-durable");
        session.createSharedDurableConsumer(topic, "team");
        connection.close();
        send(session(), topic, "a", "b");

        MessageConsumer first = pullSession().createSharedDurableConsumer(topic, "team");
        MessageConsumer second = pullSession().createSharedDurableConsumer(topic, "team");
        note("first", take(first, 1));
        note("second", takeAll(second, 1));
    }

    private void clientIdInUse() throws JMSException {
        connect("", "only-one");
        note("second connection", failureOf(() -> connect("", "only-one")));
    }

    private void temporaryQueue() throws JMSException {
        Session client = session();
        Session server = session();
        Queue requests = client.createQueue("requests");
        TemporaryQueue replies = client.createTemporaryQueue();
        Message request = client.createTextMessage("ping");
        request.setJMSReplyTo(replies);
        client.createProducer(requests).send(request);

        Destination replyTo = next(server.createConsumer(requests)).getJMSReplyTo();
        note("temporary", replyTo instanceof TemporaryQueue);
        send(server, replyTo, "pong");
        try (MessageConsumer consumer = client.createConsumer(replies)) {
            note("reply", takeAll(consumer, 1));
        }
        replies.delete();

        Topic topic = client.createTemporaryTopic();
        MessageConsumer subscriber = client.createConsumer(topic);
        send(server, topic, "news");
        note("temporary topic", takeAll(subscriber, 1));
    }

    private void commit() throws JMSException {
        Session plain = session();
        Session transacted = connect("", null).createSession(Session.SESSION_TRANSACTED);
        Queue in = plain.createQueue("commit.in");
        Queue out = plain.createQueue("commit.out");
        send(plain, in, "a", "b");
        note("received", take(transacted.createConsumer(in), 2));
        send(transacted, out, "A", "B");
        note("out before", browse(plain, out));
        transacted.commit();
        transacted.close();
        note("in after", takeAll(plain.createConsumer(in), 0));
        note("out after", takeAll(plain.createConsumer(out), 2));
    }

    private void rollback() throws JMSException {
        Session plain = session();
        Session transacted = connect("", null).createSession(Session.SESSION_TRANSACTED);
        Queue in = plain.createQueue("rollback.in");
        Queue out = plain.createQueue("rollback.out");
        transacted.rollback(); // These two transactions have touched no link.
        transacted.commit();
        send(plain, in, "a");
        MessageConsumer consumer = transacted.createConsumer(in);
        note("received", take(consumer, 1));
        send(transacted, out, "undone");
        transacted.rollback();
        note("received", take(consumer, 1));
        send(transacted, out, "done");
        transacted.commit();
        note("out", takeAll(plain.createConsumer(out), 1));
    }

    /** Two sessions of one connection have a transaction each, and a third is left open. */
    private void twoTransactions() throws JMSException {
        Connection connection = connect("", null);
        Session first = connection.createSession(Session.SESSION_TRANSACTED);
        Session second = connection.createSession(Session.SESSION_TRANSACTED);
        Queue queue = first.createQueue("two");
        send(first, queue, "rolled back");
        send(second, queue, "committed");
        first.rollback();
        second.commit();
        send(first, queue, "left open");
        connection.close();
        note("queue", takeAll(session().createConsumer(queue), 1));
    }

    private void messageGroups() throws JMSException {
        Session session = session();
        Queue queue = session.createQueue("groups");
        List<MessageConsumer> consumers = List.of(session().createConsumer(queue), session().createConsumer(queue));
        for (MessageConsumer consumer : consumers) {
            takeAll(consumer, 0); // The round trip shows that the broker knows the consumer.
        }
        MessageProducer producer = session.createProducer(queue);
        for (String text : List.of("x1", "x2", "y1", "x3", "y2", "y3")) {
            Message message = session.createTextMessage(text);
            message.setStringProperty("JMSXGroupID", text.substring(0, 1));
            producer.send(message);
        }
        // The broker may give any group to any consumer, but all of it to one.
        List<List<String>> shares = List.of(new ArrayList<>(), new ArrayList<>());
        long deadline = System.currentTimeMillis() + PATIENCE;
        for (int i = 0; shares.get(0).size() + shares.get(1).size() < 6 && System.currentTimeMillis() < deadline; i ^= 1) {
            Message message = consumers.get(i).receive(10);
            if (message != null) {
                shares.get(i).add(describe(message));
            }
        }
        for (String group : List.of("x", "y")) {
            note(group, shares.stream()
                    .map(share -> share.stream().filter(text -> text.startsWith(group)).toList())
                    .filter(part -> !part.isEmpty())
                    .toList());
        }
    }

    private void delayedDelivery() throws JMSException {
        Session session = session();
        Queue queue = session.createQueue("delayed");
        MessageConsumer consumer = session.createConsumer(queue);
        MessageProducer producer = session.createProducer(queue);
        producer.setDeliveryDelay(1000);
        Message sent = session.createTextMessage("later");
        producer.send(sent);
        note("received", take(consumer, 1));
        note("early", System.currentTimeMillis() < sent.getJMSDeliveryTime());
    }

    private void largeMessage() throws JMSException {
        byte[] body = new byte[20 << 20];
        new Random(1).nextBytes(body);
        Session session = session();
        Queue queue = session.createQueue("large");
        BytesMessage message = session.createBytesMessage();
        message.writeBytes(body);
        session.createProducer(queue).send(message);
        byte[] got = next(session.createConsumer(queue)).getBody(byte[].class);
        note("bytes", got.length);
        note("same", Arrays.equals(body, got));
    }

    /** The listener replies to each message and then fails once for "b", which undoes that reply. */
    private void springListener() throws JMSException, InterruptedException {
        Session session = session();
        Queue in = session.createQueue("spring.in");
        Queue out = session.createQueue("spring.out");
        BlockingQueue<Throwable> errors = new LinkedBlockingQueue<>();
        var container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(new JmsConnectionFactory(user, password, url));
        container.setDestination(in);
        container.setSessionTransacted(true);
        container.setErrorHandler(errors::add);
        container.setMessageListener((SessionAwareMessageListener<Message>) (message, transacted) -> {
            send(transacted, out, "re " + describe(message));
            if (describe(message).equals("b")) {
                throw new IllegalStateException("the listener has failed");
            }
        });
        container.afterPropertiesSet();
        container.start();
        try {
            MessageConsumer replies = session.createConsumer(out);
            for (String text : List.of("a", "b", "c")) {
                send(session, in, text);
                note(text, take(replies, 1));
            }
            note("error", errors.poll(PATIENCE, TimeUnit.MILLISECONDS));
            note("further errors", errors.size());
        } finally {
            container.shutdown();
        }
        note("left", browse(session, in));
    }

    private void wrongPassword() throws JMSException {
        note("login", failureOf(() -> new JmsConnectionFactory(user, "wrong", url).createConnection().start()));
    }

    private void refusedAddress() throws JMSException {
        Session session = session();
        Queue missing = session.createQueue("missing.queue");
        Queue secret = session.createQueue("secret.plans");
        note("send to missing", failureOf(() -> send(session, missing, "a")));
        note("receive from missing", failureOf(() -> session.createConsumer(missing)));
        note("send to forbidden", failureOf(() -> send(session, secret, "a")));
        note("receive from forbidden", failureOf(() -> session.createConsumer(secret)));
        Queue allowed = session.createQueue("allowed");
        send(session, allowed, "a");
        note("then", takeAll(session.createConsumer(allowed), 1));
    }

    /** For two-brokers.txt, where the router leads the addresses below "away." to a second broker. */
    private void transactionAway() throws JMSException {
        Session transacted = connect("", null).createSession(Session.SESSION_TRANSACTED);
        for (String name : List.of("away.turns", "turns")) {
            Queue queue = transacted.createQueue(name);
            send(transacted, queue, "a");
            transacted.commit();
            MessageConsumer consumer = transacted.createConsumer(queue);
            note(name, take(consumer, 1));
            transacted.rollback();
            note("again", take(consumer, 1));
            transacted.commit();
            note("left", takeAll(consumer, 0));
        }
    }

    private void transactionAtTwoBrokers() throws JMSException {
        Session plain = session();
        Session transacted = connect("", null).createSession(Session.SESSION_TRANSACTED);
        Queue in = plain.createQueue("span.in");
        Queue out = plain.createQueue("away.span.out");
        send(plain, in, "a");
        MessageConsumer consumer = transacted.createConsumer(in);
        note("received", take(consumer, 1));
        send(transacted, out, "A");
        note("commit", failureOf(transacted::commit).replaceAll(":\\d+", ":PORT"));
        note("out", browse(plain, out));
        note("received", take(consumer, 1));
        note("commit", failureOf(transacted::commit));
    }

    private void note(String what, Object value) {
        observed.add(what + " " + value);
    }

    /** Returns a started connection, which is closed after the case. */
    private Connection connect(String options, String clientId) throws JMSException {
        Connection connection = new JmsConnectionFactory(user, password, url + options).createConnection();
        connections.add(connection);
        if (clientId != null) {
            connection.setClientID(clientId);
        }
        connection.start();
        return connection;
    }

    /** Returns a session on a new connection. */
    private Session session() throws JMSException {
        return connect("", null).createSession();
    }

    /** Returns a session on a new connection whose consumers do not prefetch. */
    private Session pullSession() throws JMSException {
        return connect("?jms.prefetchPolicy.all=0", null).createSession();
    }

    private static void send(Session session, Destination to, String... texts) throws JMSException {
        try (MessageProducer producer = session.createProducer(to)) {
            for (String text : texts) {
                producer.send(session.createTextMessage(text));
            }
        }
    }

    private static Message next(MessageConsumer consumer) throws JMSException {
        Message message = consumer.receive(PATIENCE);
        if (message == null) {
            throw new JMSException("no message has come");
        }
        return message;
    }

    private static List<String> take(MessageConsumer consumer, int count) throws JMSException {
        List<String> texts = new ArrayList<>();
        while (texts.size() < count) {
            texts.add(describe(next(consumer)));
        }
        return texts;
    }

    /** Waits for count messages, and then takes whatever else a drain of the link brings. */
    private static List<String> takeAll(MessageConsumer consumer, int count) throws JMSException {
        List<String> texts = take(consumer, count);
        for (Message extra; (extra = consumer.receiveNoWait()) != null; ) {
            texts.add(describe(extra));
        }
        return texts;
    }

    private static List<String> browse(Session session, Queue queue) throws JMSException {
        List<String> texts = new ArrayList<>();
        try (var browser = session.createBrowser(queue)) {
            for (Enumeration<?> messages = browser.getEnumeration(); messages.hasMoreElements(); ) {
                texts.add(describe((Message) messages.nextElement()));
            }
        }
        return texts;
    }

    /** Returns a message's text. A redelivered one also has its delivery count, as in "a#2". */
    private static String describe(Message message) throws JMSException {
        String text = message.getBody(String.class);
        return message.getJMSRedelivered() ? text + "#" + message.getIntProperty("JMSXDeliveryCount") : text;
    }

    /** Returns the class and text of the action's exception, without the ids that vary. */
    private static String failureOf(Action action) {
        try {
            action.run();
            return "succeeds";
        } catch (JMSException e) {
            return e.getClass().getSimpleName() + ": " + e.getMessage().replaceAll("\\p{XDigit}{8}(-\\p{XDigit}+){4}", "UUID");
        }
    }
}
