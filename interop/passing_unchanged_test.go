//go:build heavy

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/fingerpost/fingerpost/internal/dev/testutil/brokers"
)

// An application must not be able to tell a link route from its broker. Each test of this file runs
// the cases of a client program, and requires the same recorded answers directly and through the router.

func TestUnchangedQpidJMS(t *testing.T) {
	t.Parallel()
	java := compileJMS(t)
	runBothWays(t, "jms/cases.txt", func(t *testing.T) string { return startArtemis(t).addr }, func(addr string) []string {
		return append(java, "Cases", "amqp://"+addr, brokers.User, brokers.Password)
	})
}

func TestUnchangedRabbitMQClient(t *testing.T) {
	t.Parallel()
	sdk, b := buildSDK(t), sharedRabbit(t)
	runBothWays(t, "sdk/rabbitmq.txt", func(*testing.T) string { return b.addr }, func(addr string) []string {
		return []string{sdk, "rabbitmq", addr, brokers.User, brokers.Password}
	})
}

func TestUnchangedRabbitMQPythonClient(t *testing.T) {
	t.Parallel()
	python := filepath.Join(installed(t, "AMQP_CLIENT_VENV", "rabbitmq-python", "rabbitmq-python-tools"), "bin", "python")
	b := sharedRabbit(t)
	runBothWays(t, "interop/rabbitmq/cases.txt", func(*testing.T) string { return b.addr }, func(addr string) []string {
		return []string{python, "rabbitmq/cases.py", addr, brokers.User, brokers.Password}
	})
}

func TestUnchangedLinksOfRabbitMQsJavaScriptClient(t *testing.T) {
	t.Parallel()
	b := sharedRabbit(t)
	runBothWays(t, "interop/rabbitmqjs/cases.txt", func(*testing.T) string { return b.addr }, func(addr string) []string {
		return []string{"node", "rabbitmqjs/cases.mjs", addr, brokers.User, brokers.Password}
	})
}

func TestUnchangedServiceBusSDK(t *testing.T) {
	t.Parallel()
	sdk := buildSDK(t)
	runBothWays(t, "sdk/servicebus.txt", startServiceBus, func(addr string) []string {
		return []string{sdk, "servicebus", addr, "policy", brokers.Password}
	})
}

// These SDKs read the fields of a frame by position, and need all of them.
func TestUnchangedAzurePythonSDKs(t *testing.T) {
	t.Parallel()
	python := filepath.Join(installed(t, "AZURE_VENV", "azure", "azure-tools"), "bin", "python")
	runBothWays(t, "interop/azure/cases.txt", startServiceBus, func(addr string) []string {
		return []string{python, "azure/cases.py", addr, "policy", brokers.Password}
	})
}

// Erlang's client ends a session with an error that has no condition.
func TestUnchangedErlangClient(t *testing.T) {
	t.Parallel()
	b := sharedRabbit(t)
	q := b.queue(t, "classic")
	rabbitmq := installed(t, "RABBITMQ", "rabbitmq", "rabbitmq")
	client := func(addr string, login ...string) []string {
		return append([]string{
			"env", "ERL_LIBS=" + filepath.Join(rabbitmq, "lib", "rabbitmq", "plugins"), "PATH=" + filepath.Join(rabbitmq, "bin") + ":" + os.Getenv("PATH"),
			"escript", "erlang/cases.escript", addr, q.address(),
		}, login...)
	}
	runBothWays(t, "interop/erlang/cases.txt", func(*testing.T) string { return b.addr }, func(addr string) []string {
		return client(addr, brokers.User, brokers.Password)
	})
	t.Run("without a broker", func(t *testing.T) {
		runCases(t, "interop/erlang/cases.txt", client(startRouter(t, "router", "").addr))
	})
}

// runBothWays runs the cases of a file in testdata. broker returns the address of a broker on which
// they have left no trace, and client the command of a program that connects to addr.
func runBothWays(t *testing.T, file string, broker func(*testing.T) string, client func(addr string) []string) {
	t.Run("direct", func(t *testing.T) { runCases(t, file, client(broker(t))) })
	t.Run("routed", func(t *testing.T) { runCases(t, file, client(startHomeRouter(t, broker(t)).front)) })
}

func compileJMSFor(t testing.TB) []string {
	t.Helper()
	jars, err := brokers.Installed("JMS", "jms")
	if err == nil {
		_, err = os.Stat(jars)
	}
	if err != nil {
		t.Fatalf("%v: make broker installs it, or set JMS to a directory with the jars of testdata/jms/pom.xml", err)
	}
	classes := t.TempDir()
	path := classes + ":" + filepath.Join(jars, "*")
	compileIn(t, "jms", "javac", "-J-XX:TieredStopAtLevel=1", "-cp", path, "-d", classes, "Batches.java", "Cases.java", "Defaults.java", "Destinations.java", "Estate.java", "Failing.java", "Numbers.java", "Parties.java", "Renewals.java", "Replies.java", "Retiring.java", "Sites.java", "Subscribers.java")
	return []string{"java", "-Xmx256m", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:TieredStopAtLevel=1",
		"-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", path}
}

// buildSDK builds testdata/sdk and returns the program's path.
func buildSDK(t *testing.T) string {
	t.Helper()
	return sdkProgram.get(t, func(owner testing.TB) string {
		program := filepath.Join(owner.TempDir(), "sdk")
		compileIn(owner, "sdk", "go", "build", "-o", program, ".")
		return program
	})
}

// compileIn runs a compiler in a directory of testdata.
func compileIn(t testing.TB, dir, compiler string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), compiler, args...)
	cmd.Dir = filepath.Join("..", "testdata", dir)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build testdata/%s: %v\n%s", dir, err, out)
	}
}
