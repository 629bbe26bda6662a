import io.vertx.amqp.AmqpClient;
import io.vertx.amqp.AmqpClientOptions;
import io.vertx.amqp.AmqpConnection;
import io.vertx.amqp.AmqpMessage;
import io.vertx.core.Vertx;

/**
 * A Vert.x application that knows one host: Reconnecting PORT USER PASSWORD. On each connection it sends a
 * numbered message to the queue "orders", and prints what it receives from there.
 */
public class Reconnecting {
  private final Vertx vertx = Vertx.vertx();
  private final AmqpClient client;
  private int connections;

  Reconnecting(AmqpClientOptions options) {
    client = AmqpClient.create(vertx, options);
  }

  public static void main(String[] args) {
    var options = new AmqpClientOptions().setHost("127.0.0.1").setPort(Integer.parseInt(args[0]));
    new Reconnecting(options.setUsername(args[1]).setPassword(args[2])).connect();
  }

  // docs/guides/fronting-a-broker.md shows this method.
  void connect() {
    client.connect()
        .onSuccess(this::createLinks)
        .compose(AmqpConnection::closeFuture)
        .onComplete(ended -> vertx.setTimer(1000, timer -> connect()));
  }

  void createLinks(AmqpConnection connection) {
    var message = AmqpMessage.create().withBody("connection " + ++connections).build();
    connection.createReceiver("orders")
        .onSuccess(receiver -> receiver.handler(received -> System.out.println(received.bodyAsString())))
        .compose(receiver -> connection.createSender("orders"))
        .compose(sender -> sender.sendWithAck(message))
        .onFailure(Throwable::printStackTrace);
  }
}
