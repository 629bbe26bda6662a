import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import jakarta.jms.TemporaryQueue;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.BitSet;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Applications that reconnect, and whose broker is retired. Usage: Retiring artemis|classic USER PASSWORD URL...
 *
 * <p>It takes the commands count, slow, fast and stop of Numbers.java. The command "replies" answers with
 * the number of replies so far, which go through a temporary queue and may be lost.
 */
public final class Retiring {
    private static final long MILLISECOND_NS = 1_000_000;

    private interface Step {
        void run() throws JMSException;
    }

    /** The numbered messages of one producer. */
    private static final class Stream {
        final AtomicInteger sent = new AtomicInteger();
        final BitSet received = new BitSet();

        synchronized void count(int number) {
            received.set(number);
        }
    }

    private final List<JmsConnectionFactory> factories = new ArrayList<>();
    private final List<Stream> streams = new ArrayList<>();
    private final List<Thread> senders = new ArrayList<>();
    private final AtomicInteger replies = new AtomicInteger();
    private int turn;
    private volatile boolean slow;
    private volatile boolean stopped;

    private Retiring() {}

    public static void main(String[] args) throws Exception {
        var retiring = new Retiring();
        for (String url : Arrays.copyOfRange(args, 3, args.length)) {
            retiring.factories.add(new JmsConnectionFactory(args[1], args[2], "failover:(" + url + ")?jms.prefetchPolicy.all=10"));
        }
        retiring.run(args[0].equals("classic"));
    }

    private void run(boolean isClassic) throws Exception {
        Session orders = connect(null).createSession();
        Destination queue = orders.createQueue("app.orders");
        startStream(queue, orders.createConsumer(queue));
        Session news = connect("billing").createSession();
        if (isClassic) {
            startStream(news.createTopic("VirtualTopic.v"), news.createConsumer(news.createQueue("Consumer.A.VirtualTopic.v")));
        } else {
            startStream(news.createTopic("app.news"), news.createDurableConsumer(news.createTopic("app.news"), "audit"));
            startRequests();
        }
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String command = input.readLine(); command != null; command = input.readLine()) {
            switch (command) {
                case "count", "replies" -> { }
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
            System.out.println(command.equals("replies") ? replies.toString() : counts());
        }
        System.exit(0);
    }

    private void startStream(Destination to, MessageConsumer consumer) throws JMSException {
        var stream = new Stream();
        streams.add(stream);
        consumer.setMessageListener(message -> {
            attempt(() -> stream.count(Integer.parseInt(message.getBody(String.class))));
            pause(slow ? 200 : 0);
        });
        Session session = connect(null).createSession();
        MessageProducer producer = session.createProducer(to);
        repeat(() -> {
            producer.send(session.createTextMessage(stream.sent.toString()));
            stream.sent.incrementAndGet();
        });
    }

    /** The responder replies within its transaction, as Spring Boot's listeners do by default. */
    private void startRequests() throws JMSException {
        Session responder = connect(null).createSession(Session.SESSION_TRANSACTED);
        MessageProducer anonymous = responder.createProducer(null);
        responder.createConsumer(responder.createQueue("app.requests")).setMessageListener(request -> {
            attempt(() -> anonymous.send(request.getJMSReplyTo(), responder.createMessage()));
            attempt(responder::commit);
        });
        Connection requester = connect(null);
        Session listening = requester.createSession();
        TemporaryQueue replyTo = listening.createTemporaryQueue();
        listening.createConsumer(replyTo).setMessageListener(reply -> replies.incrementAndGet());
        Session session = requester.createSession();
        MessageProducer producer = session.createProducer(session.createQueue("app.requests"));
        repeat(() -> {
            Message request = session.createMessage();
            request.setJMSReplyTo(replyTo);
            producer.send(request);
        });
    }

    private Connection connect(String clientId) throws JMSException {
        Connection connection = factories.get(turn++ % factories.size()).createConnection();
        if (clientId != null) {
            connection.setClientID(clientId);
        }
        connection.start();
        return connection;
    }

    private void repeat(Step step) {
        var sender = new Thread(() -> {
            while (!stopped) {
                attempt(step);
                pause(50);
            }
        });
        senders.add(sender);
        sender.start();
    }

    /** A step may fail when its connection is closed, as it may at a restart of the broker. */
    private static void attempt(Step step) {
        try {
            step.run();
        } catch (JMSException e) {
            System.err.println(e);
        }
    }

    private static void pause(long ms) {
        LockSupport.parkNanos(ms * MILLISECOND_NS);
    }

    private String counts() {
        int sent = 0;
        int firstMissing = 0;
        for (Stream stream : streams) {
            synchronized (stream) {
                sent += stream.sent.get();
                firstMissing += Math.min(stream.sent.get(), stream.received.nextClearBit(0));
            }
        }
        return "{\"sent\": %d, \"firstMissing\": %d}".formatted(sent, firstMissing);
    }
}
