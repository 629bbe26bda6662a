import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.InvalidClientIDException;
import jakarta.jms.InvalidDestinationException;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import jakarta.jms.TransactionRolledBackException;
import java.net.URI;
import java.time.Duration;
import java.time.Instant;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnection;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsConnectionListener;
import org.apache.qpid.jms.JmsConnectionRemotelyClosedException;
import org.apache.qpid.jms.message.JmsInboundMessageDispatch;

/**
 * Applications that run while the tokens of their router expire. Usage: Renewals URL CASE NAME SECONDS.
 * NAME begins the case's addresses and client ids. The program prints its counts as JSON. An exception
 * that an ordinary application would not handle ends it with status 1.
 */
public final class Renewals {
    private static final long PAUSE_MS = 100;
    private static final long REPLY_TIMEOUT_MS = 5_000;
    private static final Duration PATIENCE = Duration.ofSeconds(30);
    private static final int BATCH = 3;

    /** A session moves only when its consumer has settled what it has prefetched, so a backlog must be short. */
    private static final int BACKLOG = 2 * BATCH;

    private final String url;
    private final String name;
    private final Duration span;
    private final ExecutorService threads = Executors.newCachedThreadPool();

    private final AtomicInteger reconnects = new AtomicInteger();
    private final AtomicInteger retries = new AtomicInteger();
    private Instant end;
    private int sent;
    private int refused;

    // Guarded by this.
    private final BitSet received = new BitSet();
    private int repeated;

    private Renewals(String url, String name, Duration span) {
        this.url = url;
        this.name = name;
        this.span = span;
    }

    public static void main(String[] args) {
        try {
            var application = new Renewals(args[0], args[2], Duration.ofSeconds(Long.parseLong(args[3])));
            application.run(args[1]);
            System.out.println(application.counts());
        } catch (Exception e) {
            fail(e);
        }
        System.exit(0);
    }

    private static void fail(Exception e) {
        e.printStackTrace();
        System.exit(1);
    }

    private void run(String which) throws Exception {
        switch (which) {
            case "queue" -> stream(session().createQueue(name));
            case "topic" -> stream(session().createTopic(name));
            case "transactions" -> transactions();
            case "requests" -> requests();
            case "new sessions" -> newSessions();
            case "simultaneous ids" -> simultaneousIds();
            case "later id" -> laterId();
            default -> throw new IllegalArgumentException("no such case: " + which);
        }
    }

    /** A sender and a consumer have a connection each. */
    private void stream(Destination destination) throws Exception {
        listen(destination);
        Session session = session();
        MessageProducer producer = session.createProducer(destination);
        while (goesOn()) {
            producer.send(session.createTextMessage(Integer.toString(sent++)));
        }
        awaitFirst(sent);
    }

    /** One transacted session sends batches to a queue, and another moves each message to a second queue. */
    private void transactions() throws Exception {
        Session session = connect().createSession(Session.SESSION_TRANSACTED);
        Destination first = session.createQueue(name + ".first");
        Destination second = session.createQueue(name + ".second");
        listen(second);
        inBackground(() -> move(first, second));
        MessageProducer producer = session.createProducer(first);
        while (goesOn()) {
            for (int i = 0; i < BATCH; i++) {
                producer.send(session.createTextMessage(Integer.toString(sent + i)));
            }
            if (commit(session)) {
                sent += BATCH;
            }
            awaitFirst(sent - BACKLOG);
        }
        awaitFirst(sent);
    }

    private Void move(Destination from, Destination to) throws JMSException {
        Session session = connect().createSession(Session.SESSION_TRANSACTED);
        MessageConsumer consumer = session.createConsumer(from);
        MessageProducer producer = session.createProducer(to);
        while (true) {
            producer.send(consumer.receive());
            commit(session);
        }
    }

    /** Returns false if the transaction was rolled back, as it is when the client has reconnected. */
    private boolean commit(Session session) throws JMSException {
        try {
            session.commit();
            return true;
        } catch (TransactionRolledBackException e) {
            retries.incrementAndGet();
            return false;
        }
    }

    /** A temporary queue ends with its connection, so the requester asks again when no reply comes. */
    private void requests() throws Exception {
        Session session = session();
        Destination service = session.createQueue(name);
        inBackground(() -> serve(service));
        TemporaryQueue replies = session.createTemporaryQueue();
        MessageConsumer consumer = session.createConsumer(replies);
        MessageProducer producer = session.createProducer(service);
        while (goesOn()) {
            int number = sent++;
            Instant deadline = Instant.now().plus(PATIENCE);
            while (!has(number) && Instant.now().isBefore(deadline)) {
                Message request = session.createTextMessage(Integer.toString(number));
                request.setJMSReplyTo(replies);
                producer.send(request);
                awaitReply(consumer, number);
            }
        }
    }

    private void awaitReply(MessageConsumer consumer, int number) throws JMSException {
        while (!has(number)) {
            Message reply = consumer.receive(REPLY_TIMEOUT_MS);
            if (reply == null) {
                retries.incrementAndGet();
                return;
            }
            count(reply);
        }
    }

    private Void serve(Destination service) throws JMSException {
        Session session = session();
        MessageConsumer consumer = session.createConsumer(service);
        MessageProducer producer = session.createProducer(null);
        while (true) {
            Message request = consumer.receive();
            try {
                producer.send(request.getJMSReplyTo(), session.createTextMessage(request.getBody(String.class)));
            } catch (InvalidDestinationException e) {
                System.err.println("the requester has gone: " + e);
            }
        }
    }

    /** Each message has a session and a subscription of its own, on one connection. */
    private void newSessions() throws Exception {
        Connection connection = connect();
        while (goesOn()) {
            try (Session session = connection.createSession()) {
                Topic topic = session.createTopic(name);
                MessageConsumer subscriber = session.createConsumer(topic);
                session.createProducer(topic).send(session.createTextMessage(Integer.toString(sent++)));
                Message message = subscriber.receive(REPLY_TIMEOUT_MS);
                if (message != null) {
                    count(message);
                }
            }
        }
    }

    /** Two clients connect with one id at the same moment, again and again. */
    private void simultaneousIds() throws Exception {
        for (int pair = 0; goesOn(); pair++) {
            String id = name + pair;
            Callable<Connection> client = () -> connectAs(id);
            int admitted = 0;
            for (Future<Connection> attempt : threads.invokeAll(List.of(client, client))) {
                try (Connection connection = attempt.get()) {
                    admitted += connection == null ? 0 : 1;
                }
            }
            if (admitted == 2) {
                throw new IllegalStateException("both clients got in with the id " + id);
            }
            refused += 2 - admitted;
            Thread.sleep(5 * PAUSE_MS);
        }
    }

    /** A queue's consumer holds an id, which another client asks for again and again. */
    private void laterId() throws Exception {
        Connection holder = connectAs(name);
        holder.setExceptionListener(Renewals::fail);
        Session session = holder.createSession();
        session.createConsumer(session.createQueue(name));
        while (goesOn()) {
            if (connectAs(name) != null) {
                throw new IllegalStateException("a second client got in, after " + refused + " were refused");
            }
            refused++;
            Thread.sleep(5 * PAUSE_MS);
        }
        holder.createSession().close();
    }

    /** Returns a connection that does not reconnect, or null if the id is in use. */
    private Connection connectAs(String id) throws JMSException {
        Connection connection = new JmsConnectionFactory(url).createConnection();
        try {
            connection.setClientID(id);
            connection.start();
            return connection;
        } catch (InvalidClientIDException e) {
            connection.close();
            return null;
        }
    }

    /** Returns a started connection that reconnects. */
    private Connection connect() throws JMSException {
        var connection = (JmsConnection) new JmsConnectionFactory("failover:(" + url + ")").createConnection();
        connection.setExceptionListener(e -> {
            // Qpid JMS reports a transaction's sends that a close cuts off. The commit then rolls back.
            if (!(e instanceof JmsConnectionRemotelyClosedException)) {
                fail(e);
            }
        });
        connection.addConnectionListener(new ReconnectCounter());
        connection.start();
        return connection;
    }

    /** Returns a session on a new connection. */
    private Session session() throws JMSException {
        return connect().createSession();
    }

    private void listen(Destination destination) throws JMSException {
        MessageConsumer consumer = session().createConsumer(destination);
        inBackground(() -> {
            while (true) {
                count(consumer.receive());
            }
        });
    }

    private void inBackground(Callable<Void> task) {
        threads.execute(() -> {
            try {
                task.call();
            } catch (Exception e) {
                fail(e);
            }
        });
    }

    /** Pauses, and returns whether there is time left. The time begins at the first call, as a start may be slow. */
    private boolean goesOn() throws InterruptedException {
        if (end == null) {
            end = Instant.now().plus(span);
        }
        Thread.sleep(PAUSE_MS);
        return Instant.now().isBefore(end);
    }

    /** Waits until so many messages have arrived. If one does not, the case ends. */
    private synchronized void awaitFirst(int count) throws InterruptedException {
        Instant deadline = Instant.now().plus(PATIENCE);
        while (received.nextClearBit(0) < count) {
            if (Instant.now().isAfter(deadline)) {
                end = deadline;
                return;
            }
            wait(PAUSE_MS);
        }
    }

    private synchronized boolean has(int number) {
        return received.get(number);
    }

    private synchronized void count(Message message) throws JMSException {
        int number = Integer.parseInt(message.getBody(String.class));
        repeated += received.get(number) ? 1 : 0;
        received.set(number);
    }

    private synchronized String counts() {
        return "{\"sent\": %d, \"lost\": %d, \"repeated\": %d, \"retries\": %d, \"reconnects\": %d, \"refused\": %d}"
                .formatted(sent, sent - received.get(0, sent).cardinality(), repeated, retries.get(), reconnects.get(), refused);
    }

    private final class ReconnectCounter implements JmsConnectionListener {
        @Override public void onConnectionRestored(URI remote) {
            reconnects.incrementAndGet();
        }

        @Override public void onConnectionEstablished(URI remote) {}
        @Override public void onConnectionFailure(Throwable error) {}
        @Override public void onConnectionInterrupted(URI remote) {}
        @Override public void onInboundMessage(JmsInboundMessageDispatch message) {}
        @Override public void onSessionClosed(Session session, Throwable cause) {}
        @Override public void onConsumerClosed(MessageConsumer consumer, Throwable cause) {}
        @Override public void onProducerClosed(MessageProducer producer, Throwable cause) {}
    }
}
