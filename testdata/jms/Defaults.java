import jakarta.jms.JMSContext;
import jakarta.jms.JMSRuntimeException;
import org.apache.qpid.jms.JmsConnectionFactory;

/**
 * Sends one message with the defaults of Qpid JMS, and prints what it then believes: "delivered" or
 * "failed". Usage: Defaults URL ADDRESS BODY.
 */
public final class Defaults {
    private Defaults() {}

    public static void main(String[] args) {
        try (JMSContext jms = new JmsConnectionFactory(args[0]).createContext()) {
            jms.createProducer().send(jms.createQueue(args[1]), args[2]);
            System.out.println("delivered");
        } catch (JMSRuntimeException e) {
            System.out.println("failed");
        }
    }
}
