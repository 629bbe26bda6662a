package brokers

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Rabbit is a RabbitMQ broker with the shovel plugin. Its users are:
//
//	carrot   all permissions in the virtual hosts / and t1
//	evicted  all permissions in /; a test may close this user's connections
//	reader   no write permission
//	tenant   all permissions in t1, and none in /
type Rabbit struct {
	Dir  string // an empty directory for the broker's files
	Addr string // HOST:PORT of the AMQP listener

	MapperPort, NodePort, CtlPort string // free ports for Erlang's distribution

	// Cluster has the NodePort of this node and of those that it joins, or is empty. The nodes share
	// one port mapper, and Erlang's secret Cookie.
	Cluster []string
	Cookie  string

	// TokenKey, if not empty, is the public key as PEM that signs tokens for the OAuth 2 plugin, and TokenKeyID
	// its kid. The tokens need the audience "rabbitmq". The users above can still log in.
	TokenKey, TokenKeyID string

	Heartbeat int // the setting of that name, in seconds; 0 leaves the default

	NewAddressesOnly bool // refuse the address forms of RabbitMQ 3, as 4.3 does by default
	ProxyProtocol    bool // demand a PROXY header

	IsVersion3 bool // run RabbitMQ 3 from $RABBITMQ3, with its plugin for AMQP 1.0

	// Queues has the arguments of the durable queues that / has from the start, by name.
	// RabbitMQ 3 has no management node at which a test could declare them.
	Queues map[string]map[string]any

	Settings string // further lines of rabbitmq.conf

	install string // the conda environment; set by Prepare
}

// Prepare finds the broker in $RABBITMQ and writes its files. Then run Mapper, and then Server.
func (r *Rabbit) Prepare() (err error) {
	variable, plugins := "RABBITMQ", "rabbitmq_shovel"
	if r.IsVersion3 {
		variable = "RABBITMQ3"
		plugins += ", rabbitmq_amqp1_0"
	}
	if r.install, err = Installed(variable, strings.ToLower(variable)); err != nil {
		return err
	}
	if _, err := os.Stat(r.program("rabbitmq-server")); err != nil {
		return fmt.Errorf("%w: make broker installs it, or set %s to a conda environment that has it", err, variable)
	}
	definitions, err := r.definitions()
	if err != nil {
		return err
	}
	files := map[string]string{
		"plugins":          "[" + plugins + "].",
		"definitions.json": string(definitions),
		"rabbitmq.conf": "listeners.tcp.1 = " + r.Addr + "\n" +
			"distribution.listener.interface = 127.0.0.1\n" +
			"load_definitions = " + r.path("definitions.json") + "\n" +
			"log.console = false\nlog.file = " + r.Log() + "\nlog.file.level = warning\n" + r.Settings,
	}
	if len(r.Cluster) > 0 {
		files[".erlang.cookie"] = r.Cookie
		files["rabbitmq.conf"] += "cluster_formation.peer_discovery_backend = classic_config\n"
	}
	for i, port := range r.Cluster {
		files["rabbitmq.conf"] += fmt.Sprintf("cluster_formation.classic_config.nodes.%d = %s\n", i+1, nodeName(port))
	}
	if r.Heartbeat != 0 {
		files["rabbitmq.conf"] += fmt.Sprintf("heartbeat = %d\n", r.Heartbeat)
	}
	if r.NewAddressesOnly {
		files["rabbitmq.conf"] += "deprecated_features.permit.amqp_address_v1 = false\n"
	}
	if r.ProxyProtocol {
		files["rabbitmq.conf"] += "proxy_protocol = true\n"
	}
	if r.TokenKey != "" {
		files["plugins"] = "[" + plugins + ", rabbitmq_auth_backend_oauth2]."
		files["token-key.pem"] = r.TokenKey
		files["rabbitmq.conf"] += "auth_backends.1 = internal\nauth_backends.2 = rabbit_auth_backend_oauth2\n" +
			"auth_oauth2.resource_server_id = rabbitmq\n" +
			"auth_oauth2.signing_keys." + r.TokenKeyID + " = " + r.path("token-key.pem") + "\n"
	}
	return writeFiles(r.Dir, files)
}

// Mapper returns the command that runs Erlang's port mapper. Left to itself, Erlang would start one
// as a daemon on all interfaces.
func (r *Rabbit) Mapper() []string {
	return []string{filepath.Join(r.install, "bin", "epmd"), "-address", "127.0.0.1", "-port", r.MapperPort}
}

// Server returns the command that runs the broker.
func (r *Rabbit) Server() []string { return r.command("rabbitmq-server") }

// Ctl returns a command that runs rabbitmqctl.
func (r *Rabbit) Ctl(args ...string) []string { return append(r.command("rabbitmqctl"), args...) }

// Log returns the path of the broker's log.
func (r *Rabbit) Log() string { return r.path("rabbit.log") }

func (r *Rabbit) command(program string) []string {
	const noBusyWaiting = "+sbwt none +sbwtdcpu none +sbwtdio none" // for the broker and for rabbitmqctl
	return []string{
		"/usr/bin/env",
		"PATH=" + filepath.Join(r.install, "bin") + ":" + os.Getenv("PATH"),
		"HOME=" + r.Dir,
		"ERL_EPMD_PORT=" + r.MapperPort,
		"ERL_FLAGS=" + noBusyWaiting + " -start_epmd false -kernel inet_dist_use_interface {127,0,0,1}",
		"RUNNING_UNDER_SYSTEMD=true", // The start script then becomes the VM, so signals reach it.
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=" + noBusyWaiting,
		"RABBITMQ_NODENAME=" + nodeName(r.NodePort),
		"RABBITMQ_DIST_PORT=" + r.NodePort,
		"RABBITMQ_CTL_DIST_PORT_MIN=" + r.CtlPort,
		"RABBITMQ_CTL_DIST_PORT_MAX=" + r.CtlPort,
		"RABBITMQ_CONF_ENV_FILE=/dev/null",
		"RABBITMQ_CONFIG_FILE=" + r.path("rabbitmq.conf"),
		"RABBITMQ_ADVANCED_CONFIG_FILE=" + r.path("advanced.config"),
		"RABBITMQ_ENABLED_PLUGINS_FILE=" + r.path("plugins"),
		"RABBITMQ_MNESIA_BASE=" + r.path("data"),
		"RABBITMQ_LOG_BASE=" + r.path("log"),
		"ERL_CRASH_DUMP=" + r.path("erl_crash.dump"),
		r.program(program),
	}
}

// nodeName differs for each broker, as it would on different hosts.
func nodeName(nodePort string) string { return "fingerpost" + nodePort + "@localhost" }

func (r *Rabbit) path(name string) string { return filepath.Join(r.Dir, name) }

func (r *Rabbit) program(name string) string {
	return filepath.Join(r.install, "lib", "rabbitmq", "sbin", name)
}

func (r *Rabbit) definitions() ([]byte, error) {
	type object = map[string]any
	user := func(name string) object { return object{"name": name, "password": Password, "tags": ""} }
	permit := func(user, vhost, write string) object {
		return object{"user": user, "vhost": vhost, "configure": write, "write": write, "read": ".*"}
	}
	queues := []object{}
	for name, arguments := range r.Queues {
		queues = append(queues, object{"name": name, "vhost": "/", "durable": true, "auto_delete": false, "arguments": arguments})
	}
	return json.Marshal(object{
		"queues": queues,
		"vhosts": []object{{"name": "/"}, {"name": "t1"}},
		"users":  []object{user(User), user("evicted"), user("reader"), user("tenant")},
		"permissions": []object{
			permit(User, "/", ".*"), permit(User, "t1", ".*"), permit("evicted", "/", ".*"),
			permit("reader", "/", ""), permit("tenant", "t1", ".*"),
		},
	})
}
