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
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.IntStream;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.JmsQueue;
import org.apache.qpid.jms.JmsTopic;

/**
 * Clients that exchange numbered messages through one queue and one topic. They reconnect only with
 * a failover URL. Usage: Destinations USER PASSWORD QUEUE TOPIC.
 *
 * <p>Each line of the input is a command, which is answered with "ok" or with what went wrong:
 *
 * <ul>
 *   <li>connect CLIENT URL: a new client attaches an anonymous producer and two named ones.
 *   <li>listen CLIENT: that client becomes the only consumer of the queue and the topic.
 *   <li>send CLIENT: its producers send the next numbers, and the consumer must get each once.
 * </ul>
 */
public final class Destinations {
    private static final int MESSAGES_PER_PRODUCER = 5;
    private static final long RECEIVE_TIMEOUT_MS = 20_000;

    private record Client(Session session, MessageProducer anonymous, Map<Destination, MessageProducer> named) {}

    private final JmsConnectionFactory factory = new JmsConnectionFactory();
    private final List<Destination> destinations;
    private final Map<String, Client> clients = new HashMap<>();
    private final Map<Destination, MessageConsumer> consumers = new HashMap<>();
    private final List<String> faults = new ArrayList<>();
    private int nextNumber;

    private Destinations(String user, String password, String queue, String topic) {
        factory.setUsername(user);
        factory.setPassword(password);
        destinations = List.of(new JmsQueue(queue), new JmsTopic(topic));
    }

    public static void main(String[] args) throws Exception {
        var application = new Destinations(args[0], args[1], args[2], args[3]);
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            System.out.println(application.run(line.split(" ")));
        }
        System.exit(0);
    }

    private String run(String[] command) {
        faults.clear();
        try {
            switch (command[0]) {
                case "connect" -> clients.put(command[1], connect(command[2]));
                case "listen" -> listen(clients.get(command[1]));
                case "send" -> {
                    for (Destination destination : destinations) {
                        receive(destination, send(clients.get(command[1]), destination));
                    }
                }
                default -> throw new IllegalArgumentException("no such command: " + command[0]);
            }
        } catch (JMSException e) {
            faults.add(e.toString());
        }
        return faults.isEmpty() ? "ok" : String.join("; ", faults);
    }

    private Client connect(String url) throws JMSException {
        factory.setRemoteURI(url);
        Connection connection = factory.createConnection();
        connection.start();
        Session session = connection.createSession();
        Map<Destination, MessageProducer> named = new HashMap<>();
        for (Destination destination : destinations) {
            named.put(destination, session.createProducer(destination));
        }
        return new Client(session, session.createProducer(null), named);
    }

    private void listen(Client client) throws JMSException {
        for (Destination destination : destinations) {
            MessageConsumer previous = consumers.put(destination, client.session().createConsumer(destination));
            if (previous != null) {
                previous.close();
            }
        }
    }

    /** Returns the numbers that were sent. */
    private Set<Integer> send(Client client, Destination destination) throws JMSException {
        int first = nextNumber;
        for (int i = 0; i < MESSAGES_PER_PRODUCER; i++) {
            client.named().get(destination).send(nextMessage(client));
            client.anonymous().send(destination, nextMessage(client));
        }
        return new TreeSet<>(IntStream.range(first, nextNumber).boxed().toList());
    }

    private Message nextMessage(Client client) throws JMSException {
        return client.session().createTextMessage(Integer.toString(nextNumber++));
    }

    private void receive(Destination destination, Set<Integer> expected) throws JMSException {
        while (!expected.isEmpty()) {
            Message message = consumers.get(destination).receive(RECEIVE_TIMEOUT_MS);
            if (message == null) {
                faults.add(destination + " lacks " + expected);
                return;
            }
            Integer number = Integer.valueOf(message.getBody(String.class));
            if (!expected.remove(number)) {
                faults.add(destination + " has the unexpected " + number);
            }
        }
    }
}
