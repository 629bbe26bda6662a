import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.springframework.amqp.rabbitmq.client.RabbitAmqpTemplate;
import org.springframework.amqp.rabbitmq.client.SingleAmqpConnectionFactory;
import org.springframework.amqp.rabbitmq.client.listener.RabbitAmqpListenerContainer;

/**
 * A Spring AMQP application whose template shares a session with its listeners. Usage: Shop PORT USER
 * PASSWORD QUEUE.
 *
 * <p>Each line of the input is a count. The application sends that many messages to amq.topic, each
 * with a new key "orders.N", and prints how many were accepted. The queue must be bound to those keys.
 */
public final class Shop {
    private static final long RECEIVE_TIMEOUT_S = 40;

    private final Semaphore received = new Semaphore(0);
    private final SingleAmqpConnectionFactory factory;
    private final RabbitAmqpTemplate template;
    private int nextKey;

    private Shop(int port, String user, String password) {
        factory = new SingleAmqpConnectionFactory(new AmqpEnvironmentBuilder().build())
                .setHost("127.0.0.1").setPort(port).setUsername(user).setPassword(password);
        template = new RabbitAmqpTemplate(factory);
    }

    public static void main(String[] args) throws Exception {
        var shop = new Shop(Integer.parseInt(args[0]), args[1], args[2]);
        shop.listen(args[3]);
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            System.out.println(shop.send(Integer.parseInt(line)));
        }
        System.exit(0);
    }

    private void listen(String queue) {
        var container = new RabbitAmqpListenerContainer(factory);
        container.setQueueNames(queue);
        container.setConsumersPerQueue(2);
        container.setupMessageListener(message -> received.release());
        container.afterPropertiesSet();
        container.start();
    }

    private String send(int count) throws InterruptedException {
        List<CompletableFuture<Boolean>> outcomes = new ArrayList<>();
        for (int i = 0; i < count; i++) {
            outcomes.add(template.convertAndSend("amq.topic", "orders." + nextKey++, "order").exceptionally(e -> false));
        }
        int accepted = (int) outcomes.stream().filter(CompletableFuture::join).count();
        boolean haveArrived = received.tryAcquire(accepted, RECEIVE_TIMEOUT_S, TimeUnit.SECONDS);
        return accepted + (haveArrived ? " accepted and received" : " accepted, but not all received");
    }
}
