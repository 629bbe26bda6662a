import jakarta.jms.BytesMessage;
import jakarta.jms.Connection;
import jakarta.jms.JMSException;
import jakarta.jms.MessageProducer;
import jakarta.jms.Session;
import java.nio.charset.StandardCharsets;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Sends numbered messages with the defaults of Qpid JMS. Usage: Batches URL.
 *
 * <p>Each line of the input is "ADDRESS FIRST COUNT", and gets a producer of that address. The
 * bodies are "jms FIRST" and so on. The answer is "delivered", or the failure.
 */
public final class Batches {
    private Batches() {}

    public static void main(String[] args) throws JMSException {
        try (Connection connection = new JmsConnectionFactory(args[0]).createConnection()) {
            Session session = connection.createSession();
            for (String line; (line = IO.readln()) != null; ) {
                String[] words = line.split(" ");
                IO.println(send(session, words[0], Integer.parseInt(words[1]), Integer.parseInt(words[2])));
            }
        }
    }

    private static String send(Session session, String address, int first, int count) {
        try (MessageProducer producer = session.createProducer(session.createQueue(address))) {
            for (int n = first; n < first + count; n++) {
                BytesMessage message = session.createBytesMessage();
                message.writeBytes(("jms " + n).getBytes(StandardCharsets.UTF_8));
                producer.send(message);
            }
            return "delivered";
        } catch (JMSException e) {
            return "failed: " + e.getMessage();
        }
    }
}
