import com.rabbitmq.client.amqp.Connection;
import com.rabbitmq.client.amqp.impl.AmqpEnvironmentBuilder;
import java.io.IOException;
import java.io.OutputStream;
import java.util.List;

/**
 * A consumer on RabbitMQ's Java client, which logs in with OAuth 2 and renews its token. Usage:
 * Renewing PORT TOKEN_URL CLIENT SECRET QUEUE...
 *
 * <p>It prints each state of its connection, "listening", and the id of each message, until its input ends.
 */
public final class Renewing {
    private Renewing() {}

    public static void main(String[] args) throws IOException {
        Connection connection = new AmqpEnvironmentBuilder().build().connectionBuilder()
                .host("127.0.0.1").port(Integer.parseInt(args[0]))
                .oauth2().tokenEndpointUri(args[1]).clientId(args[2]).clientSecret(args[3]).connection()
                .listeners(change -> System.out.println(change.currentState()))
                .build();
        for (String queue : List.of(args).subList(4, args.length)) {
            connection.consumerBuilder().queue(queue).messageHandler((context, message) -> {
                context.accept();
                System.out.println(message.messageId());
            }).build();
        }
        System.out.println("listening");
        System.in.transferTo(OutputStream.nullOutputStream());
        System.exit(0);
    }
}
