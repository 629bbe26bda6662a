import jakarta.jms.JMSException;
import jakarta.jms.Message;
import jakarta.jms.MessageListener;
import jakarta.jms.Session;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.qpid.jms.JmsConnectionFactory;
import org.apache.qpid.jms.message.JmsMessageSupport;
import org.springframework.jms.listener.DefaultMessageListenerContainer;

/**
 * A worker for TestFailingWorkers: {@code Failing KIND URL ADDRESS OUTAGE-FILE}. While the file exists, each
 * job fails. The job "deadly" ends the process.
 *
 * <p>The kind "listener" has the defaults of JMS. "spring" is set up like the worker in
 * docs/guides/work-queues.md, and "spring-modified" also catches a job's exception as that guide advises.
 */
public final class Failing {
  private Failing() {}

  public static void main(String[] args) throws Exception {
    var factory = new JmsConnectionFactory(args[1]);
    var address = args[2];
    var outageFile = Path.of(args[3]);
    MessageListener throwing = message -> doJob(message, outageFile);
    switch (args[0]) {
      case "listener" -> {
        var connection = factory.createConnection();
        var session = connection.createSession();
        session.createConsumer(session.createQueue(address)).setMessageListener(throwing);
        connection.start();
      }
      case "spring" -> startSpring(factory, address, throwing);
      case "spring-modified" -> startSpring(factory, address, message -> answerModified(message, throwing));
      default -> throw new IllegalArgumentException(args[0]);
    }
    System.in.read();
    System.exit(0);
  }

  private static void startSpring(JmsConnectionFactory factory, String address, MessageListener listener) {
    var container = new DefaultMessageListenerContainer();
    container.setConnectionFactory(factory);
    container.setDestinationName(address);
    container.setSessionAcknowledgeMode(Session.CLIENT_ACKNOWLEDGE);
    container.setMessageListener(listener);
    container.setErrorHandler(error -> {});
    container.afterPropertiesSet();
    container.start();
  }

  private static void answerModified(Message message, MessageListener listener) {
    try {
      listener.onMessage(message);
    } catch (IllegalStateException failure) {
      try {
        message.setIntProperty("JMS_AMQP_ACK_TYPE", JmsMessageSupport.MODIFIED_FAILED);
      } catch (JMSException e) {
        throw new AssertionError(e);
      }
    }
  }

  private static void doJob(Message message, Path outageFile) {
    String job;
    try {
      job = new String(message.getBody(byte[].class), StandardCharsets.UTF_8);
      Thread.sleep(10);
    } catch (JMSException | InterruptedException e) {
      throw new AssertionError(e);
    }
    if (job.equals("deadly")) {
      System.out.println("crashed " + job);
      Runtime.getRuntime().halt(1);
    }
    if (Files.exists(outageFile)) {
      System.out.println("failed " + job);
      throw new IllegalStateException("the database is down");
    }
    System.out.println("done " + job);
  }
}
