import jakarta.jms.ConnectionFactory;
import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.util.ArrayList;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.messaginghub.pooled.jms.JmsPoolConnectionFactory;
import org.springframework.jms.JmsException;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/**
 * Spring's JmsTemplate with the settings of docs/guides/jms.md. Usage: Guide CASE URL ADDRESS...
 *
 * <p>The cases "plain", "pooled" and "anonymous-pool" send one job to each address, and print
 * "returned" or "threw" for each. The case "request" serves an address, and prints its own reply.
 * So does "far-request", whose further arguments are the URL and the address of its service.
 * The case "replies" prints three replies, each taken by a new consumer of one temporary queue. The
 * case "durable" prints why a durable subscription is refused.
 */
public final class Guide {
    private static final long PATIENCE_MS = 20_000;

    private Guide() {}

    public static void main(String[] args) throws Exception {
        var factory = new JmsConnectionFactory(args[1]);
        if (args[0].equals("request")) {
            requestAndReply(factory, args[2], factory, args[2]);
        } else if (args[0].equals("far-request")) {
            requestAndReply(factory, args[2], new JmsConnectionFactory(args[3]), args[4]);
        } else if (args[0].equals("replies")) {
            receiveLate(factory, args[2]);
        } else if (args[0].equals("durable")) {
            subscribeDurably(factory, args[2]);
        } else {
            var template = new JmsTemplate(args[0].equals("plain") ? factory : pool(factory, args[0]));
            for (int i = 2; i < args.length; i++) {
                send(template, args[i]);
            }
        }
        System.exit(0);
    }

    private static ConnectionFactory pool(ConnectionFactory factory, String name) {
        var pool = new JmsPoolConnectionFactory();
        pool.setConnectionFactory(factory);
        if (name.equals("pooled")) {
            pool.setUseAnonymousProducers(false);
        }
        return pool;
    }

    private static void send(JmsTemplate template, String address) {
        try {
            template.convertAndSend(address, "job");
            System.out.println("returned");
        } catch (JmsException e) {
            System.err.println(e);
            System.out.println("threw");
        }
    }

    private static void requestAndReply(
            ConnectionFactory factory, String address, ConnectionFactory serviceFactory, String queue)
            throws Exception {
        var service = new DefaultMessageListenerContainer();
        service.setConnectionFactory(serviceFactory);
        service.setSessionAcknowledgeMode(Session.CLIENT_ACKNOWLEDGE);
        service.setDestinationName(queue);
        service.setMessageListener((SessionAwareMessageListener<Message>) (request, session) -> {
            try (var producer = session.createProducer(request.getJMSReplyTo())) {
                producer.send(session.createTextMessage("reply to " + request.getBody(String.class)));
            }
        });
        service.afterPropertiesSet();
        service.start();

        var template = new JmsTemplate(factory);
        template.setReceiveTimeout(PATIENCE_MS);
        Message reply = template.sendAndReceive(address, session -> session.createTextMessage("ping"));
        System.out.println(reply == null ? "no reply" : reply.getBody(String.class));
    }

    private static void receiveLate(ConnectionFactory factory, String address) throws Exception {
        var service = factory.createContext();
        service.createConsumer(service.createQueue(address))
                .setMessageListener(request -> {
                    try {
                        service.createProducer().send(request.getJMSReplyTo(), request.getBody(String.class));
                    } catch (JMSException e) {
                        throw new IllegalStateException(e);
                    }
                });

        var caller = factory.createContext();
        var replyTo = caller.createTemporaryQueue();
        for (int i = 0; i < 3; i++) {
            caller.createProducer().setJMSReplyTo(replyTo).send(caller.createQueue(address), "" + i);
        }
        var replies = new ArrayList<String>();
        for (int i = 0; i < 3; i++) {
            try (var consumer = caller.createConsumer(replyTo)) {
                replies.add(consumer.receiveBody(String.class, PATIENCE_MS));
            }
        }
        System.out.println(replies);
    }

    private static void subscribeDurably(ConnectionFactory factory, String address) throws Exception {
        var session = factory.createConnection().createSession();
        try {
            session.createDurableConsumer(session.createTopic(address), "audit");
            System.out.println("granted");
        } catch (JMSException e) {
            System.out.println(e.getMessage());
        }
    }
}
