import java.io.File;
import java.util.Map;
import java.util.Set;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.AppConfigurationEntry.LoginModuleControlFlag;
import org.apache.activemq.artemis.core.config.Configuration;
import org.apache.activemq.artemis.core.config.impl.ConfigurationImpl;
import org.apache.activemq.artemis.core.security.Role;
import org.apache.activemq.artemis.core.server.ActiveMQServers;
import org.apache.activemq.artemis.core.settings.impl.AddressSettings;
import org.apache.activemq.artemis.spi.core.security.ActiveMQJAASSecurityManager;
import org.apache.activemq.artemis.spi.core.security.jaas.OIDCLoginModule;

/**
 * Runs ActiveMQ Artemis in memory until it is killed. The arguments are a port of loopback, the URL of
 * an OpenID Connect issuer, and an empty directory.
 *
 * <p>The password of a login is a token for the audience "artemis", which Artemis's own login module
 * checks. The scope "all" allows everything. Addresses are created on first use, and stay. The cache of
 * logins has its default life of 10 s.
 */
public final class OidcArtemis {
    private OidcArtemis() {}

    public static void main(String[] args) throws Exception {
        Role all = new Role("all", true, true, true, true, true, true, true, true, true, true, true, true);
        Configuration config = new ConfigurationImpl()
            .setPersistenceEnabled(false)
            .setJMXManagementEnabled(false)
            .setCriticalAnalyzer(false)
            .setMaxDiskUsage(-1) // By default Artemis blocks its senders if the disk is 90 % full.
            .addAcceptorConfiguration("amqp", "tcp://127.0.0.1:" + args[0] + "?protocols=AMQP")
            .putSecurityRoles("#", Set.of(all))
            .addAddressSetting("#", new AddressSettings().setAutoDeleteQueues(false).setAutoDeleteAddresses(false));
        config.setBrokerInstance(new File(args[2]));

        javax.security.auth.login.Configuration.setConfiguration(tokensOf(args[1]));
        ActiveMQServers.newActiveMQServer(config, null, new ActiveMQJAASSecurityManager("activemq")).start();
        Thread.currentThread().join();
    }

    /** Returns what a login.config would say. By default a token would be good for 60 s after its expiry. */
    private static javax.security.auth.login.Configuration tokensOf(String issuer) {
        Map<String, String> options = Map.of(
            "provider", issuer,
            "audience", "artemis",
            "maxClockSkew", "0",
            "requiredClaims", "aud, iss, sub, exp",
            "rolesPaths", "scope");
        return new javax.security.auth.login.Configuration() {
            @Override
            public AppConfigurationEntry[] getAppConfigurationEntry(String domain) {
                return new AppConfigurationEntry[] {
                    new AppConfigurationEntry(OIDCLoginModule.class.getName(), LoginModuleControlFlag.REQUIRED, options),
                };
            }
        };
    }
}
