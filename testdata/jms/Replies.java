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
import java.util.HashMap;
import java.util.Map;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * A requester with one temporary queue, and responders on connections of their own. None reconnects.
 * Usage: Replies USER PASSWORD REQUESTER-URL RESPONDER-URL...
 *
 * <p>Each line of the input names the producer that the responders reply with: "kept" is attached
 * once, "fresh" for each reply, and "anonymous" has no destination. The requester then asks each
 * responder ten times, and prints how many replies it got.
 */
public final class Replies {
    private static final int REQUESTS = 10;
    private static final long PATIENCE_MS = 20_000;

    private Replies() {}

    public static void main(String[] args) throws Exception {
        int responders = args.length - 3;
        for (int i = 0; i < responders; i++) {
            respond(connect(args[0], args[1], args[3 + i]), "requests." + i);
        }
        Session session = connect(args[0], args[1], args[2]);
        TemporaryQueue replyTo = session.createTemporaryQueue();
        MessageConsumer replies = session.createConsumer(replyTo);
        MessageProducer requests = session.createProducer(null);

        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String producer; (producer = input.readLine()) != null; ) {
            int answered = 0;
            while (answered < REQUESTS * responders) {
                Message request = session.createTextMessage(producer);
                request.setJMSReplyTo(replyTo);
                requests.send(session.createQueue("requests." + answered % responders), request);
                Message reply = replies.receive(PATIENCE_MS);
                if (reply == null || !request.getJMSMessageID().equals(reply.getJMSCorrelationID())) {
                    break;
                }
                answered++;
            }
            System.out.println(answered + " replies");
        }
        System.exit(0);
    }

    private static Session connect(String user, String password, String url) throws JMSException {
        Connection connection = new JmsConnectionFactory(user, password, url).createConnection();
        connection.setExceptionListener(Replies::fail);
        connection.start();
        return connection.createSession();
    }

    private static void respond(Session session, String queue) throws JMSException {
        MessageProducer anonymous = session.createProducer(null);
        Map<Destination, MessageProducer> kept = new HashMap<>();
        session.createConsumer(session.createQueue(queue)).setMessageListener(request -> {
            try {
                Destination to = request.getJMSReplyTo();
                Message reply = session.createMessage();
                reply.setJMSCorrelationID(request.getJMSMessageID());
                switch (request.getBody(String.class)) {
                    case "anonymous" -> anonymous.send(to, reply);
                    case "kept" -> {
                        if (!kept.containsKey(to)) {
                            kept.put(to, session.createProducer(to));
                        }
                        kept.get(to).send(reply);
                    }
                    default -> {
                        try (MessageProducer fresh = session.createProducer(to)) {
                            fresh.send(reply);
                        }
                    }
                }
            } catch (JMSException e) {
                fail(e);
            }
        });
    }

    private static void fail(JMSException e) {
        e.printStackTrace();
        System.exit(1);
    }
}
