import jakarta.jms.Connection;
import jakarta.jms.Destination;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageConsumer;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsTopic;

/**
 * Producers and consumers of numbered messages, each on its own connection. Usage: Parties USER PASSWORD.
 *
 * <p>Each line of the input is a command, which is answered with "ok", a number, or what went wrong.
 * A party is started by "ROLE URL KIND NAME", where KIND is queue or topic:
 *
 * <ul>
 *   <li>send: sends 40 messages. feed: sends until "stop".
 *   <li>listen, durable, shared: consumes, plainly or by such a subscription.
 *   <li>batch: consumes, and acknowledges after each 50th message.
 *   <li>browse: keeps a browser open.
 *   <li>respond: takes one message, and sends to a temporary queue in the same transaction.
 * </ul>
 *
 * <p>"sent" and "arrived" count different messages. "leave" closes all connections, and "reset" also forgets the counts.
 */
public final class Parties {
    private static final int BATCH = 50;

    private final JmsConnectionFactory factory = new JmsConnectionFactory();
    private final List<Connection> connections = new ArrayList<>();
    private final AtomicInteger sent = new AtomicInteger();
    private final Set<String> arrived = ConcurrentHashMap.newKeySet();
    private volatile boolean isFeeding;
    private volatile Exception fault;
    private Thread feeder;

    public static void main(String[] args) throws Exception {
        var parties = new Parties();
        parties.factory.setUsername(args[0]);
        parties.factory.setPassword(args[1]);
        parties.factory.setForceSyncSend(true);
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            try {
                System.out.println(parties.run(line.split(" ")));
            } catch (JMSException e) {
                System.out.println(e);
            }
        }
        System.exit(0);
    }

    private Object run(String[] command) throws JMSException, InterruptedException {
        switch (command[0]) {
            case "sent" -> {
                return fault != null ? fault : sent.get();
            }
            case "arrived" -> {
                return fault != null ? fault : arrived.size();
            }
            case "stop" -> stop();
            case "leave" -> leave();
            case "reset" -> {
                leave();
                sent.set(0);
                arrived.clear();
                fault = null;
            }
            default -> start(command[0], command[1], command[2].equals("topic") ? new JmsTopic(command[3]) : new JmsQueue(command[3]));
        }
        return "ok";
    }

    private void start(String role, String url, Destination destination) throws JMSException {
        factory.setRemoteURI(url);
        Connection connection = factory.createConnection();
        connections.add(connection);
        if (role.equals("durable")) {
            connection.setClientID("audit");
        }
        connection.start();
        Session session = connection.createSession(switch (role) {
            case "batch" -> Session.CLIENT_ACKNOWLEDGE;
            case "respond" -> Session.SESSION_TRANSACTED;
            default -> Session.AUTO_ACKNOWLEDGE;
        });
        switch (role) {
            case "send" -> {
                MessageProducer producer = session.createProducer(destination);
                for (int i = 0; i < 40; i++) {
                    send(session, producer);
                }
            }
            case "feed" -> feed(session, session.createProducer(destination));
            case "listen", "batch" -> listen(session.createConsumer(destination));
            case "durable" -> listen(session.createDurableConsumer((JmsTopic) destination, "all"));
            case "shared" -> listen(session.createSharedConsumer((JmsTopic) destination, "workers"));
            case "browse" -> session.createBrowser((JmsQueue) destination).getEnumeration().nextElement();
            case "respond" -> {
                Message request = session.createConsumer(destination).receive();
                arrived.add(request.getBody(String.class));
                session.createProducer(session.createTemporaryQueue()).send(request);
                session.commit();
            }
            default -> throw new IllegalArgumentException("no such role: " + role);
        }
    }

    private void send(Session session, MessageProducer producer) throws JMSException {
        producer.send(session.createTextMessage(Integer.toString(sent.get())));
        sent.incrementAndGet();
    }

    private void feed(Session session, MessageProducer producer) {
        isFeeding = true;
        feeder = new Thread(() -> {
            try {
                while (isFeeding) {
                    send(session, producer);
                    Thread.sleep(50);
                }
            } catch (JMSException | InterruptedException e) {
                fault = e;
            }
        });
        feeder.start();
    }

    private void listen(MessageConsumer consumer) throws JMSException {
        var taken = new AtomicInteger();
        consumer.setMessageListener(message -> {
            try {
                arrived.add(message.getBody(String.class));
                if (taken.incrementAndGet() % BATCH == 0) {
                    message.acknowledge(); // Other sessions ignore it.
                }
            } catch (JMSException e) {
                fault = e;
            }
        });
    }

    private void stop() throws InterruptedException {
        isFeeding = false;
        if (feeder != null) {
            feeder.join();
        }
    }

    private void leave() throws JMSException, InterruptedException {
        stop();
        for (Connection connection : connections) {
            connection.close();
        }
        connections.clear();
    }
}
