import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.BitSet;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/**
 * An application that sends numbered messages to a queue and consumes them, on two connections that
 * do not reconnect. Usage: Numbers URL USER PASSWORD QUEUE spring|plain.
 *
 * <p>With "spring" the consumers are two transacted Spring listeners, and the sender commits every
 * message. With "plain" nothing is transacted. Each line of the input is a command, which is
 * answered with the counts as JSON:
 *
 * <ul>
 *   <li>count: does nothing else.
 *   <li>slow, fast: the consumers fall behind the sender, or catch up.
 *   <li>stop: the sender ends.
 *   <li>close: the consumers end.
 * </ul>
 */
public final class Numbers {
    private static final long SEND_PAUSE_NS = 3_000_000;
    private static final long SLOW_PAUSE_NS = 200_000_000;

    /** A small prefetch leaves the backlog at the broker. */
    private static final String OPTIONS = "?jms.prefetchPolicy.all=20";

    private final AtomicInteger sent = new AtomicInteger();
    private final AtomicInteger errors = new AtomicInteger();
    private final AtomicInteger connections = new AtomicInteger();
    private volatile boolean slow;
    private volatile boolean stopped;

    // Guarded by this.
    private final BitSet received = new BitSet();
    private int repeated;
    private int redelivered;

    private Numbers() {}

    public static void main(String[] args) throws Exception {
        new Numbers().run(args[0], args[1], args[2], args[3], args[4].equals("spring"));
    }

    private void run(String url, String user, String password, String queue, boolean spring) throws Exception {
        // Spring would hide a lost connection by making another.
        ConnectionFactory factory = new JmsConnectionFactory(user, password, url + OPTIONS) {
            private static final long serialVersionUID = 1;

            @Override
            public Connection createConnection() throws JMSException {
                connections.incrementAndGet();
                return super.createConnection();
            }
        };
        AutoCloseable consumers = spring ? listenWithSpring(factory, queue) : listen(factory, queue);
        Thread sender = new Thread(() -> send(factory, queue, spring));
        sender.start();

        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command; (command = input.readLine()) != null; System.out.println(counts())) {
            switch (command) {
                case "count" -> { }
                case "slow" -> slow = true;
                case "fast" -> slow = false;
                case "stop" -> {
                    stopped = true;
                    sender.join();
                }
                case "close" -> consumers.close();
                default -> throw new IllegalArgumentException("no such command: " + command);
            }
        }
        System.exit(0);
    }

    private void send(ConnectionFactory factory, String queue, boolean transacted) {
        try (Connection connection = factory.createConnection()) {
            connection.setExceptionListener(this::fail);
            Session session = connection.createSession(transacted ? Session.SESSION_TRANSACTED : Session.AUTO_ACKNOWLEDGE);
            MessageProducer producer = session.createProducer(session.createQueue(queue));
            while (!stopped) {
                producer.send(session.createTextMessage(Integer.toString(sent.get())));
                if (transacted) {
                    session.commit();
                }
                sent.incrementAndGet();
                LockSupport.parkNanos(SEND_PAUSE_NS);
            }
        } catch (JMSException e) {
            fail(e);
        }
    }

    private AutoCloseable listen(ConnectionFactory factory, String queue) throws JMSException {
        Connection connection = factory.createConnection();
        connection.setExceptionListener(this::fail);
        for (int i = 0; i < 2; i++) {
            Session session = connection.createSession();
            MessageConsumer consumer = session.createConsumer(session.createQueue(queue));
            consumer.setMessageListener(this::consume);
        }
        connection.start();
        return connection;
    }

    private AutoCloseable listenWithSpring(ConnectionFactory factory, String queue) {
        var container = new DefaultMessageListenerContainer() {
            @Override
            protected void handleListenerSetupFailure(Throwable e, boolean alreadyRecovered) {
                fail(e);
            }
        };
        container.setConnectionFactory(factory);
        container.setDestinationName(queue);
        container.setSessionTransacted(true);
        container.setConcurrentConsumers(2);
        container.setExceptionListener(this::fail);
        container.setErrorHandler(this::fail);
        container.setMessageListener((MessageListener) this::consume);
        container.afterPropertiesSet();
        container.start();
        return container::shutdown;
    }

    private void consume(Message message) {
        try {
            count(Integer.parseInt(message.getBody(String.class)), message.getJMSRedelivered());
        } catch (JMSException e) {
            fail(e);
        }
        if (slow) {
            LockSupport.parkNanos(SLOW_PAUSE_NS);
        }
    }

    private synchronized void count(int number, boolean isRedelivered) {
        repeated += received.get(number) ? 1 : 0;
        redelivered += isRedelivered ? 1 : 0;
        received.set(number);
    }

    private void fail(Throwable e) {
        e.printStackTrace();
        errors.incrementAndGet();
    }

    private synchronized String counts() {
        return "{\"sent\": %d, \"received\": %d, \"firstMissing\": %d, \"repeated\": %d, \"redelivered\": %d, \"errors\": %d, \"connections\": %d}"
                .formatted(sent.get(), received.cardinality(), received.nextClearBit(0), repeated, redelivered, errors.get(), connections.get());
    }
}
