import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.Topic;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * An application that publishes numbered messages to a topic, and has a plain, a shared, a durable
 * and a shared durable subscription. Each shared one has two consumers. Every consumer has its own
 * connection, which does not reconnect. Usage: Subscribers URL USER PASSWORD TOPIC.
 *
 * <p>It takes the commands of Numbers.java. In its answers, "received" and "firstMissing" are those
 * of the subscription that is furthest behind.
 */
public final class Subscribers {
    private static final long SEND_PAUSE_NS = 10_000_000;
    private static final long SLOW_PAUSE_NS = 200_000_000;

    /** A small prefetch leaves the backlog at the broker. */
    private static final String OPTIONS = "?jms.prefetchPolicy.all=10";

    private enum Kind { PLAIN, SHARED, DURABLE, SHARED_DURABLE }

    private final AtomicInteger sent = new AtomicInteger();
    private final AtomicInteger errors = new AtomicInteger();
    private final List<Connection> connections = new ArrayList<>();
    private volatile boolean slow;
    private volatile boolean stopped;

    // Guarded by this.
    private final List<BitSet> subscriptions = new ArrayList<>();
    private int repeated;
    private int redelivered;

    private Subscribers() {}

    public static void main(String[] args) throws Exception {
        new Subscribers().run(new JmsConnectionFactory(args[1], args[2], args[0] + OPTIONS), args[3]);
    }

    private void run(ConnectionFactory factory, String topic) throws Exception {
        for (Kind kind : Kind.values()) {
            var received = new BitSet();
            subscriptions.add(received);
            subscribe(factory, topic, kind, received);
            if (kind == Kind.SHARED || kind == Kind.SHARED_DURABLE) {
                subscribe(factory, topic, kind, received);
            }
        }
        Thread publisher = new Thread(() -> publish(factory, topic));
        publisher.start();

        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command; (command = input.readLine()) != null; System.out.println(counts())) {
            switch (command) {
                case "count" -> { }
                case "slow" -> slow = true;
                case "fast" -> slow = false;
                case "stop" -> {
                    stopped = true;
                    publisher.join();
                }
                case "close" -> {
                    for (Connection connection : connections) {
                        connection.close();
                    }
                }
                default -> throw new IllegalArgumentException("no such command: " + command);
            }
        }
        System.exit(0);
    }

    private void subscribe(ConnectionFactory factory, String name, Kind kind, BitSet received) throws JMSException {
        Connection connection = factory.createConnection();
        connections.add(connection);
        if (kind == Kind.DURABLE) {
            connection.setClientID("billing");
        }
        connection.setExceptionListener(this::fail);
        Session session = connection.createSession();
        Topic topic = session.createTopic(name);
        MessageConsumer consumer = switch (kind) {
            case PLAIN -> session.createConsumer(topic);
            case SHARED -> session.createSharedConsumer(topic, "shared");
            case DURABLE -> session.createDurableConsumer(topic, "durable");
            case SHARED_DURABLE -> session.createSharedDurableConsumer(topic, "shared-durable");
        };
        consumer.setMessageListener(message -> consume(message, received));
        connection.start();
    }

    private void publish(ConnectionFactory factory, String topic) {
        try (Connection connection = factory.createConnection()) {
            connection.setExceptionListener(this::fail);
            Session session = connection.createSession();
            MessageProducer producer = session.createProducer(session.createTopic(topic));
            while (!stopped) {
                producer.send(session.createTextMessage(Integer.toString(sent.get())));
                sent.incrementAndGet();
                LockSupport.parkNanos(SEND_PAUSE_NS);
            }
        } catch (JMSException e) {
            fail(e);
        }
    }

    private void consume(Message message, BitSet received) {
        try {
            count(received, Integer.parseInt(message.getBody(String.class)), message.getJMSRedelivered());
        } catch (JMSException e) {
            fail(e);
        }
        if (slow) {
            LockSupport.parkNanos(SLOW_PAUSE_NS);
        }
    }

    private synchronized void count(BitSet received, int number, boolean isRedelivered) {
        repeated += received.get(number) ? 1 : 0;
        redelivered += isRedelivered ? 1 : 0;
        received.set(number);
    }

    private void fail(Throwable e) {
        e.printStackTrace();
        errors.incrementAndGet();
    }

    private synchronized String counts() {
        int received = subscriptions.stream().mapToInt(BitSet::cardinality).min().orElseThrow();
        int firstMissing = subscriptions.stream().mapToInt(bits -> bits.nextClearBit(0)).min().orElseThrow();
        return "{\"sent\": %d, \"received\": %d, \"firstMissing\": %d, \"repeated\": %d, \"redelivered\": %d, \"errors\": %d}"
                .formatted(sent.get(), received, firstMissing, repeated, redelivered, errors.get());
    }
}
