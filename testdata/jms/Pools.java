import jakarta.jms.JMSConsumer;
import jakarta.jms.JMSContext;
import jakarta.jms.JMSException;
import jakarta.jms.JMSRuntimeException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Queue;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicIntegerArray;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/**
 * A pool of workers with default settings, one for each URL. Usage: Pools CASE URL...
 *
 * <p>After a line of input, it sends at the first URL, prints the result, and waits to be stopped.
 * The case "spring" prints how many jobs each listener has done. The cases "named" and "selector"
 * print how many requests were answered; each request has a new consumer of that kind for its reply.
 */
public final class Pools {
    private static final String ADDRESS = "jobs";
    private static final int JOBS = 60;
    private static final long JOB_MS = 200;
    private static final int REQUESTERS = 4;
    private static final int REQUESTS_EACH = 200;
    private static final long PATIENCE_MS = 10_000;

    private Pools() {}

    public static void main(String[] args) throws Exception {
        List<String> urls = List.of(args).subList(1, args.length);
        if (args[0].equals("spring")) {
            shareJobs(urls);
        } else {
            countReplies(urls, args[0].equals("selector"));
        }
    }

    private static void shareJobs(List<String> urls) throws Exception {
        var done = new AtomicIntegerArray(urls.size());
        var left = new CountDownLatch(JOBS);
        for (int i = 0; i < urls.size(); i++) {
            int worker = i;
            var container = new DefaultMessageListenerContainer();
            container.setConnectionFactory(new JmsConnectionFactory(urls.get(i)));
            container.setDestinationName(ADDRESS);
            container.setMessageListener((MessageListener) message -> {
                work();
                done.incrementAndGet(worker);
                left.countDown();
            });
            container.afterPropertiesSet();
            container.start();
        }
        System.in.read();
        var template = new JmsTemplate(new JmsConnectionFactory(urls.get(0)));
        for (int i = 0; i < JOBS; i++) {
            template.convertAndSend(ADDRESS, "job");
        }
        left.await();
        System.out.println(done);
    }

    private static void work() {
        try {
            Thread.sleep(JOB_MS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private static void countReplies(List<String> urls, boolean bySelector) throws Exception {
        for (String url : urls) {
            new Thread(() -> serve(url)).start();
        }
        System.in.read();
        Callable<Integer> requester = () -> ask(urls.get(0), bySelector);
        int answered = 0;
        for (Future<Integer> count : Executors.newCachedThreadPool().invokeAll(Collections.nCopies(REQUESTERS, requester))) {
            answered += count.get();
        }
        System.out.println(answered + " of " + REQUESTERS * REQUESTS_EACH);
    }

    private static void serve(String url) {
        JMSContext jms = new JmsConnectionFactory(url).createContext();
        JMSConsumer requests = jms.createConsumer(jms.createQueue(ADDRESS));
        for (Message request = requests.receive(); request != null; request = requests.receive()) {
            try {
                jms.createProducer().setJMSCorrelationID(request.getJMSCorrelationID()).send(request.getJMSReplyTo(), "reply");
            } catch (JMSException | JMSRuntimeException e) {
                System.err.println("a reply has failed: " + e);
            }
        }
    }

    private static int ask(String url, boolean bySelector) {
        int answered = 0;
        try (JMSContext jms = new JmsConnectionFactory(url).createContext()) {
            for (int i = 0; i < REQUESTS_EACH; i++) {
                String id = UUID.randomUUID().toString();
                Queue replyTo = jms.createQueue(bySelector ? "replies" : "replies." + id);
                String selector = bySelector ? "JMSCorrelationID = '" + id + "'" : null;
                try (JMSConsumer replies = jms.createConsumer(replyTo, selector)) {
                    jms.createProducer().setJMSCorrelationID(id).setJMSReplyTo(replyTo).send(jms.createQueue(ADDRESS), "request");
                    if (replies.receive(PATIENCE_MS) != null) {
                        answered++;
                    }
                }
            }
        }
        return answered;
    }
}
