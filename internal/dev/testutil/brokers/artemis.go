package brokers

import (
	"bytes"
	"embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

//go:embed artemis
var artemisFiles embed.FS

// Artemis is an ActiveMQ Artemis broker with one AMQP acceptor and no web console. Its settings are
// in the directory artemis. User may do everything, except with the addresses below "secret.". The
// broker creates no address below "missing.", and one below "small." is full with one message.
type Artemis struct {
	Dir  string // the instance: an empty directory
	Addr string // HOST:PORT of the acceptor

	// Optimize lets the JVM compile hot code fully, which tests do not run long enough to repay.
	Optimize bool

	// AllProtocols makes the acceptor serve Core, OpenWire, STOMP and MQTT too.
	AllProtocols bool

	// IdleLimit, if not 0, is how long a client may be silent.
	IdleLimit time.Duration

	// NoTestQueues leaves out the queues that only tests use, "orders" and "secret.plans".
	NoTestQueues bool

	// Settings has further elements for the core of broker.xml.
	Settings string
}

// Prepare writes the broker's files, and returns the command that runs the distribution in $ARTEMIS.
// The command can be run again after the broker has stopped.
func (a Artemis) Prepare() (command []string, err error) {
	home, err := Installed("ARTEMIS", "artemis")
	if err != nil {
		return nil, err
	}
	boot := filepath.Join(home, "lib", "artemis-boot.jar")
	if _, err := os.Stat(boot); err != nil {
		return nil, fmt.Errorf("%w: make broker installs it, or set ARTEMIS to an unpacked distribution", err)
	}
	files, err := fs.Sub(artemisFiles, "artemis")
	if err != nil {
		return nil, err
	}
	etc := filepath.Join(a.Dir, "etc")
	if err := os.CopyFS(etc, files); err != nil {
		return nil, err
	}
	if err := a.editSettings(filepath.Join(etc, "broker.xml")); err != nil {
		return nil, err
	}
	command = []string{"java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:-UsePerfData"}
	if !a.Optimize {
		command = append(command, "-XX:TieredStopAtLevel=1")
	}
	if a.IdleLimit != 0 {
		command = append(command, fmt.Sprintf("-Dbrokerconfig.connectionTTLOverride=%d", a.IdleLimit.Milliseconds()))
	}
	if a.AllProtocols {
		command = append(command, "-Dprotocols=AMQP,CORE,OPENWIRE,STOMP,MQTT")
	}
	return append(command,
		"-Dacceptor="+a.Addr, "-Dartemis.home="+home, "-Dartemis.instance="+a.Dir, "-Djava.io.tmpdir="+a.Dir,
		"-Djava.security.auth.login.config="+filepath.Join(etc, "login.config"),
		"-cp", boot, "org.apache.activemq.artemis.boot.Artemis", "run"), nil
}

// testQueues matches the part of broker.xml that declares the queues of the tests.
var testQueues = regexp.MustCompile(`(?s)<!-- The tests' queues\. -->.*<!-- End of the tests' queues\. -->`)

func (a Artemis) editSettings(file string) error {
	settings, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if a.NoTestQueues {
		settings = testQueues.ReplaceAll(settings, nil)
	}
	settings = bytes.Replace(settings, []byte("</core>"), []byte(a.Settings+"</core>"), 1)
	return os.WriteFile(file, settings, 0o600)
}
