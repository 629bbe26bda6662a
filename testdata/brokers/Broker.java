import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import org.apache.activemq.broker.BrokerService;
import org.apache.qpid.server.SystemLauncher;

/**
 * Runs ActiveMQ Classic or Qpid Broker-J in memory until it is killed. The arguments are "classic" or "broker-j", a port
 * of loopback, the one password that Broker-J takes of the user "router", and an empty directory. Classic takes any login.
 * Broker-J makes a topic of an address that begins with "news" when a sender attaches, and a queue of any other
 * but "typo" and the name of a temporary queue that has ended. A queue whose name begins with "small" rejects what exceeds
 * ten messages.
 */
public final class Broker {
    private static final String BROKER_J = """
        {"name": "test", "modelVersion": "9.0",
         "authenticationproviders": [{"name": "plain", "type": "Plain", "secureOnlyMechanisms": [],
           "users": [{"name": "router", "type": "managed", "password": "%s"}]}],
         "ports": [{"name": "AMQP", "port": %s, "bindingAddress": "127.0.0.1", "protocols": ["AMQP_1_0"],
           "authenticationProvider": "plain",
           "virtualhostaliases": [{"name": "default", "type": "defaultAlias"}, {"name": "host", "type": "hostnameAlias"}]}],
         "virtualhostnodes": [{"name": "default", "type": "Memory", "defaultVirtualHostNode": true,
           "virtualHostInitialConfiguration": "%s"}]}
        """;

    private static final String VIRTUAL_HOST = """
        {"type": "Memory", "nodeAutoCreationPolicies": [\
        {"pattern": "news.*", "nodeType": "Exchange", "createdOnPublish": true, "attributes": {"type": "fanout"}},\
        {"pattern": "small.*", "nodeType": "Queue", "createdOnPublish": true, "createdOnConsume": true,\
         "attributes": {"overflowPolicy": "REJECT", "maximumQueueDepthMessages": 10}},\
        {"pattern": "(?!news|small|typo|Temp).*", "nodeType": "Queue", "createdOnPublish": true, "createdOnConsume": true}]}""";

    private Broker() {}

    public static void main(String[] args) throws Exception {
        Path dir = Path.of(args[3]);
        switch (args[0]) {
            case "classic" -> startClassic(args[1], dir);
            case "broker-j" -> startBrokerJ(args[1], args[2], dir);
            default -> throw new IllegalArgumentException("no such broker: " + args[0]);
        }
        Thread.currentThread().join();
    }

    private static void startClassic(String port, Path dir) throws Exception {
        BrokerService broker = new BrokerService();
        broker.setPersistent(false);
        broker.setUseJmx(false);
        broker.setDataDirectoryFile(dir.toFile());
        broker.addConnector("amqp://127.0.0.1:" + port);
        broker.start();
    }

    private static void startBrokerJ(String port, String password, Path dir) throws Exception {
        Path config = Files.writeString(dir.resolve("config.json"), BROKER_J.formatted(password, port, VIRTUAL_HOST.replace("\"", "\\\"")));
        new SystemLauncher().startup(Map.of(
            "type", "Memory", "initialConfigurationLocation", config.toString(), "context", Map.of("qpid.work_dir", dir.toString())));
    }
}
