import jakarta.jms.Connection;
import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageListener;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import jakarta.jms.Topic;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/**
 * The applications of a company, whose addresses all begin with "app.". Their connections take turns
 * among the URLs, and none reconnects. Usage: Estate USER PASSWORD URL...
 *
 * <p>It takes the commands of Numbers.java but "close", and sums the counts of all its streams of
 * numbered messages. "slow" concerns the consumer of app.q0. A group that is out of order is an error.
 */
public final class Estate {
    private static final int QUEUES = 40;
    private static final int GROUPS = 4;
    private static final long MILLISECOND_NS = 1_000_000;
    private static final long DELAY_MS = 3_000;
    private static final long TRANSACTION_MS = 15_000;

    /** A small prefetch leaves the backlog at the broker. */
    private static final String OPTIONS = "?jms.prefetchPolicy.all=10";

    private interface Step {
        void run() throws JMSException;
    }

    /** The numbered messages that one consumer, or one set of competing ones, must get. */
    private static final class Stream {
        final AtomicInteger sent = new AtomicInteger();
        final BitSet received = new BitSet();
        int repeated;

        synchronized void count(int number) {
            repeated += received.get(number) ? 1 : 0;
            received.set(number);
        }
    }

    private final List<ConnectionFactory> factories = new ArrayList<>();
    private final Map<String, Stream> streams = new ConcurrentHashMap<>();
    private final List<Thread> senders = new ArrayList<>();
    private final AtomicInteger errors = new AtomicInteger();
    private final AtomicInteger redelivered = new AtomicInteger();
    private int turn;
    private volatile boolean slow;
    private volatile boolean stopped;

    private Estate() {}

    public static void main(String[] args) throws Exception {
        var estate = new Estate();
        for (String url : Arrays.copyOfRange(args, 2, args.length)) {
            estate.factories.add(new JmsConnectionFactory(args[0], args[1], url + OPTIONS));
        }
        estate.run();
    }

    private void run() throws Exception {
        startQueues();
        startDelays();
        startGroups();
        startPipeline();
        startLongTransactions();
        startRequests();
        startTopic();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command; (command = input.readLine()) != null; System.out.println(counts())) {
            switch (command) {
                case "count" -> { }
                case "slow" -> slow = true;
                case "fast" -> slow = false;
                case "stop" -> {
                    stopped = true;
                    for (Thread sender : senders) {
                        sender.join();
                    }
                }
                default -> throw new IllegalArgumentException("no such command: " + command);
            }
        }
        System.exit(0);
    }

    /** Half of the queues have producers of their own, and half share the anonymous ones of a pool. */
    private void startQueues() throws JMSException {
        var pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(nextFactory());
        pool.setUseAnonymousProducers(true);
        var template = new JmsTemplate(pool);
        Session own = connect().createSession();
        Connection[] consumers = {connect(), connect(), connect()};
        List<Step> sends = new ArrayList<>();
        for (int i = 0; i < QUEUES; i++) {
            String name = "app.q" + i;
            listen(consumers[i % consumers.length], name, message -> {
                count(name, message);
                if (slow && name.equals("app.q0")) {
                    pause(500);
                }
            });
            if (i == 0) {
                Session session = connect().createSession();
                MessageProducer producer = session.createProducer(session.createQueue(name));
                repeat(50, () -> producer.send(session.createTextMessage(next(name))));
            } else if (i % 2 == 0) {
                MessageProducer producer = own.createProducer(own.createQueue(name));
                sends.add(() -> producer.send(own.createTextMessage(next(name))));
            } else {
                sends.add(() -> template.convertAndSend(name, next(name)));
            }
        }
        repeat(250, () -> {
            for (Step send : sends) {
                send.run();
            }
        });
    }

    private void startDelays() throws JMSException {
        listen(connect(), "app.later", message -> count("app.later", message));
        Session session = connect().createSession();
        MessageProducer producer = session.createProducer(session.createQueue("app.later"));
        producer.setDeliveryDelay(DELAY_MS);
        repeat(200, () -> producer.send(session.createTextMessage(next("app.later"))));
    }

    private void startGroups() throws JMSException {
        Map<Integer, Integer> lastOfGroup = new HashMap<>();
        for (int i = 0; i < 2; i++) {
            listen(connect(), "app.groups", message -> {
                int number = count("app.groups", message);
                synchronized (lastOfGroup) {
                    Integer last = lastOfGroup.put(number % GROUPS, number);
                    if (last != null && last != number - GROUPS) {
                        fail(new IllegalStateException("app.groups: " + number + " follows " + last));
                    }
                }
            });
        }
        Session session = connect().createSession();
        MessageProducer producer = session.createProducer(session.createQueue("app.groups"));
        repeat(50, () -> {
            String number = next("app.groups");
            Message message = session.createTextMessage(number);
            message.setStringProperty("JMSXGroupID", "g" + Integer.parseInt(number) % GROUPS);
            producer.send(message);
        });
    }

    /** Spring gives the template the listener's session, so both queues are in one transaction. */
    private void startPipeline() throws JMSException {
        ConnectionFactory factory = nextFactory();
        var template = new JmsTemplate(factory);
        template.setSessionTransacted(true);
        var container = new DefaultMessageListenerContainer() {
            @Override
            protected void handleListenerSetupFailure(Throwable e, boolean alreadyRecovered) {
                fail(e);
            }
        };
        container.setConnectionFactory(factory);
        container.setDestinationName("app.in");
        container.setSessionTransacted(true);
        container.setConcurrentConsumers(2);
        container.setExceptionListener(this::fail);
        container.setErrorHandler(this::fail);
        container.setMessageListener((MessageListener) message -> template.convertAndSend("app.out", Integer.toString(numberOf(message))));
        container.afterPropertiesSet();
        container.start();

        listen(connect(), "app.out", message -> count("app.out", message));
        Session session = connect().createSession();
        MessageProducer producer = session.createProducer(session.createQueue("app.in"));
        repeat(100, () -> producer.send(session.createTextMessage(next("app.out"))));
    }

    private void startLongTransactions() throws JMSException {
        listen(connect(), "app.batch", message -> count("app.batch", message));
        Session session = connect().createSession(Session.SESSION_TRANSACTED);
        MessageProducer producer = session.createProducer(session.createQueue("app.batch"));
        repeat(0, () -> {
            for (long end = System.currentTimeMillis() + TRANSACTION_MS; !stopped && System.currentTimeMillis() < end; pause(100)) {
                producer.send(session.createTextMessage(next("app.batch")));
            }
            session.commit();
        });
    }

    private void startRequests() throws JMSException {
        Session responder = connect().createSession();
        MessageProducer replies = responder.createProducer(null);
        responder.createConsumer(responder.createQueue("app.requests")).setMessageListener(request -> {
            try {
                replies.send(request.getJMSReplyTo(), responder.createTextMessage(request.getBody(String.class)));
            } catch (JMSException e) {
                fail(e);
            }
        });
        Connection requester = connect();
        Session listening = requester.createSession();
        TemporaryQueue replyTo = listening.createTemporaryQueue();
        listening.createConsumer(replyTo).setMessageListener(reply -> count("app.requests", reply));
        Session session = requester.createSession();
        MessageProducer producer = session.createProducer(session.createQueue("app.requests"));
        repeat(100, () -> {
            Message request = session.createTextMessage(next("app.requests"));
            request.setJMSReplyTo(replyTo);
            producer.send(request);
        });
    }

    private void startTopic() throws JMSException {
        List<String> kinds = List.of("plain", "shared", "durable", "shared-durable");
        for (String kind : kinds) {
            for (int i = 0; i < (kind.startsWith("shared") ? 2 : 1); i++) {
                Session session = connect(kind.equals("durable") ? "billing" : null).createSession();
                Topic topic = session.createTopic("app.news");
                MessageConsumer consumer = switch (kind) {
                    case "plain" -> session.createConsumer(topic);
                    case "shared" -> session.createSharedConsumer(topic, kind);
                    case "durable" -> session.createDurableConsumer(topic, kind);
                    default -> session.createSharedDurableConsumer(topic, kind);
                };
                consumer.setMessageListener(message -> count(kind, message));
            }
        }
        Session session = connect().createSession();
        MessageProducer producer = session.createProducer(session.createTopic("app.news"));
        repeat(100, () -> {
            List<String> numbers = kinds.stream().map(this::next).toList();
            producer.send(session.createTextMessage(numbers.get(0)));
        });
    }

    private ConnectionFactory nextFactory() {
        return factories.get(turn++ % factories.size());
    }

    private Connection connect() throws JMSException {
        return connect(null);
    }

    private Connection connect(String clientId) throws JMSException {
        Connection connection = nextFactory().createConnection();
        if (clientId != null) {
            connection.setClientID(clientId);
        }
        connection.setExceptionListener(this::fail);
        connection.start();
        return connection;
    }

    private static void listen(Connection connection, String queue, MessageListener listener) throws JMSException {
        Session session = connection.createSession();
        session.createConsumer(session.createQueue(queue)).setMessageListener(listener);
    }

    private void repeat(long pauseMs, Step step) {
        var sender = new Thread(() -> {
            try {
                for (; !stopped; pause(pauseMs)) {
                    step.run();
                }
            } catch (JMSException | RuntimeException e) {
                fail(e);
            }
        });
        senders.add(sender);
        sender.start();
    }

    private static void pause(long ms) {
        LockSupport.parkNanos(ms * MILLISECOND_NS);
    }

    private Stream streamOf(String name) {
        return streams.computeIfAbsent(name, unused -> new Stream());
    }

    private String next(String stream) {
        return Integer.toString(streamOf(stream).sent.getAndIncrement());
    }

    private int numberOf(Message message) {
        try {
            redelivered.addAndGet(message.getJMSRedelivered() ? 1 : 0);
            return Integer.parseInt(message.getBody(String.class));
        } catch (JMSException e) {
            fail(e);
            return 0;
        }
    }

    private int count(String stream, Message message) {
        int number = numberOf(message);
        streamOf(stream).count(number);
        return number;
    }

    private void fail(Throwable e) {
        e.printStackTrace();
        errors.incrementAndGet();
    }

    private String counts() {
        int sent = 0;
        int received = 0;
        int firstMissing = 0;
        int repeated = 0;
        for (Stream stream : streams.values()) {
            synchronized (stream) {
                sent += stream.sent.get();
                received += stream.received.cardinality();
                firstMissing += stream.received.nextClearBit(0);
                repeated += stream.repeated;
            }
        }
        return "{\"sent\": %d, \"received\": %d, \"firstMissing\": %d, \"repeated\": %d, \"redelivered\": %d, \"errors\": %d}"
                .formatted(sent, received, firstMissing, repeated, redelivered.get(), errors.get());
    }
}
