import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * A transacted session with one anonymous producer, as a connection pool has. Usage: Commit URL USER PASSWORD.
 *
 * <p>It prints "ready". Each line of the input then names queues. It sends one message to each of them,
 * commits, and prints "committed" or "threw".
 */
public final class Commit {
    private Commit() {}

    public static void main(String[] args) throws Exception {
        try (Connection connection = new JmsConnectionFactory(args[0]).createConnection(args[1], args[2])) {
            Session session = connection.createSession(Session.SESSION_TRANSACTED);
            MessageProducer producer = session.createProducer(null);
            System.out.println("ready");
            var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
            for (String line; (line = input.readLine()) != null; ) {
                for (String queue : line.split(" ")) {
                    producer.send(session.createQueue(queue), session.createTextMessage("to " + queue));
                }
                System.out.println(commit(session));
            }
        }
    }

    private static String commit(Session session) {
        try {
            session.commit();
            return "committed";
        } catch (JMSException e) {
            System.err.println(e);
            return "threw";
        }
    }
}
