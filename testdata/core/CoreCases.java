import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Random;
import javax.jms.BytesMessage;
import javax.jms.Connection;
import javax.jms.ConnectionFactory;
import javax.jms.JMSException;
import javax.jms.JMSSecurityException;
import javax.jms.MessageConsumer;
import javax.jms.Queue;
import javax.jms.Session;
import javax.jms.TextMessage;

/**
 * Runs a JMS client that does not speak AMQP, from the jars of Artemis. The arguments are "core" or "openwire", HOST:PORT, a user
 * and a password. Each line of the standard input names a case, which is answered with one line. cases.txt has the answers.
 */
public final class CoreCases {
    private static final long PATIENCE_MILLIS = 20_000;

    private CoreCases() {}

    public static void main(String[] args) throws Exception {
        String url = "tcp://" + args[1];
        ConnectionFactory factory = switch (args[0]) {
            case "core" -> new org.apache.activemq.artemis.jms.client.ActiveMQConnectionFactory(url);
            case "openwire" -> new org.apache.activemq.ActiveMQConnectionFactory(url);
            default -> throw new IllegalArgumentException("no such protocol: " + args[0]);
        };
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (Connection connection = factory.createConnection(args[2], args[3])) {
            connection.start();
            for (String name = in.readLine(); name != null; name = in.readLine()) {
                try (Session session = connection.createSession(true, Session.SESSION_TRANSACTED)) {
                    System.out.println(switch (name) {
                        case "rollback" -> rollback(session, session.createQueue(args[0] + ".rollback"));
                        case "large" -> large(session, session.createQueue(args[0] + ".large"));
                        case "wrong-password" -> logIn(factory, args[2], "wrong");
                        default -> "no such case";
                    });
                }
            }
        }
    }

    private static String rollback(Session session, Queue queue) throws JMSException {
        session.createProducer(queue).send(session.createTextMessage("first"));
        session.commit();
        MessageConsumer consumer = session.createConsumer(queue);
        String before = ((TextMessage) consumer.receive(PATIENCE_MILLIS)).getText();
        session.rollback();
        TextMessage after = (TextMessage) consumer.receive(PATIENCE_MILLIS);
        session.commit();
        return before + ", then " + after.getText() + (after.getJMSRedelivered() ? " again" : "");
    }

    private static String large(Session session, Queue queue) throws JMSException {
        byte[] sent = new byte[1 << 20];
        new Random(1).nextBytes(sent);
        BytesMessage message = session.createBytesMessage();
        message.writeBytes(sent);
        session.createProducer(queue).send(message);
        session.commit();
        byte[] received = new byte[sent.length];
        ((BytesMessage) session.createConsumer(queue).receive(PATIENCE_MILLIS)).readBytes(received);
        session.commit();
        return Arrays.equals(sent, received) ? "unchanged" : "changed";
    }

    private static String logIn(ConnectionFactory factory, String user, String password) throws JMSException {
        try (Connection connection = factory.createConnection(user, password)) {
            connection.start();
            return "admitted";
        } catch (JMSSecurityException refusal) {
            return "refused";
        }
    }
}
