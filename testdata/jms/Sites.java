import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.Session;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.JmsException;
import org.springframework.jms.connection.CachingConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;
import org.springframework.jms.listener.SessionAwareMessageListener;

/**
 * A Spring application at a site, with TLS and a login. Usage: Sites URL CA USER PASSWORD [QUEUE].
 *
 * <p>With a queue it is a worker, which prints the body of each job before it acknowledges it. Without
 * one it is a sender, which prints "ready" once it is connected. Each line of its input is then a body,
 * whose first word is the address. The answer is "accepted", or the failure. Both end when their input
 * does.
 */
public final class Sites {
    private Sites() {}

    public static void main(String[] args) throws Exception {
        var factory = new JmsConnectionFactory(args[2], args[3], args[0]);
        factory.setSslContext(trusting(Path.of(args[1])));
        if (args.length > 4) {
            work(factory, args[4]);
        } else {
            send(factory);
        }
        System.exit(0);
    }

    private static SSLContext trusting(Path authority) throws Exception {
        var store = KeyStore.getInstance(KeyStore.getDefaultType());
        store.load(null, null);
        try (var pem = Files.newInputStream(authority)) {
            store.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
        }
        var trust = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context;
    }

    private static void work(JmsConnectionFactory factory, String queue) {
        var container = new DefaultMessageListenerContainer();
        container.setConnectionFactory(factory);
        container.setDestinationName(queue);
        container.setSessionAcknowledgeMode(Session.CLIENT_ACKNOWLEDGE);
        container.setRecoveryInterval(500);
        container.setMessageListener((SessionAwareMessageListener<Message>)
                (job, _) -> IO.println(new String(job.getBody(byte[].class), StandardCharsets.UTF_8)));
        container.afterPropertiesSet();
        container.start();
        IO.readln();
        container.shutdown();
    }

    /** On a busy machine, a new JVM's first handshake can take longer than the router allows. */
    private static void connect(CachingConnectionFactory factory) throws JMSException {
        try {
            factory.createConnection().start();
        } catch (JMSException _) {
            factory.resetConnection();
            factory.createConnection().start();
        }
    }

    private static void send(JmsConnectionFactory factory) throws JMSException {
        var caching = new CachingConnectionFactory(factory);
        connect(caching);
        IO.println("ready");
        var template = new JmsTemplate(caching);
        for (String body; (body = IO.readln()) != null; ) {
            try {
                template.convertAndSend(body.split(" ")[0], body.getBytes(StandardCharsets.UTF_8));
                IO.println("accepted");
            } catch (JmsException e) {
                IO.println("threw " + e.getMessage().replace('\n', ' '));
            }
        }
    }
}
