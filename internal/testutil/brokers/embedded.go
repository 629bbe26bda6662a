package brokers

import (
	"fmt"
	"os"
	"path/filepath"
)

// Embedded names a broker that testdata/brokers/Broker.java runs from its jars. That file describes the settings.
type Embedded string

const (
	Classic Embedded = "classic"  // ActiveMQ Classic
	BrokerJ Embedded = "broker-j" // Qpid Broker-J
)

// Command returns the command that runs the broker from the jars in $BROKER_JARS, on a port of loopback. dir is empty.
func (e Embedded) Command(port, dir string) ([]string, error) {
	jars, err := Installed("BROKER_JARS", "brokers")
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(jars); err != nil {
		return nil, fmt.Errorf("%w: make broker installs it", err)
	}
	launcher, err := filepath.Abs(filepath.Join("..", "testdata", "brokers", "Broker.java"))
	return []string{
		"java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(jars, "*"),
		launcher, string(e), port, Password, dir,
	}, err
}
