package app

import "testing"

// sectionExamples has the example with which each section of the configuration reference begins.
// Each is a whole configuration.
var sectionExamples = map[string]string{
	"General": `
state: state
`,
	"listeners": `
listeners:
  - url: amqps://127.0.0.1:5671
    tls: {cert: cert.pem, key: key.pem}
`,
	"http": `
http:
  listen: 127.0.0.1:8080
`,
	"addresses": `
addresses:
  - {pattern: "jobs/*", distribution: share}
`,
	"log": `
log: {level: debug, format: json}
`,
	"limits": `
limits:
  memory: 1GiB
  maxMessage: 16MiB
`,
	"oauth": `
oauth:
  issuer: https://login.example/realms/main
  audience: fingerpost
`,
	"relay": `
http: {listen: "127.0.0.1:8080"}
relay: {keys: keys.json}
`,
	"mesh": `
listeners: [{url: "rembus+ws://127.0.0.1:8338"}]
mesh: {policy: round_robin}
`,
	"hops": `
hops:
  - url: amqps://rabbit.example
    user: fingerpost
    passwordFile: password
`,
	"join": `
join:
  url: amqps://hub.example
  names: [NEWS, "orders/*", "topic:prices"]
hops:
  - {url: "amqps://hub.example", user: east, passwordFile: password}
`,
	"sources": `
sources:
  - name: jobs
    url: amqps://rabbit.example//queues/jobs
    to: WORK
`,
	"events": `
http: {listen: "127.0.0.1:8080"}
events: {window: 2m}
`,
	"components": `
components:
  file: components.yaml
  grpc: 127.0.0.1:6060
  genesis: 127.0.0.1:8081
`,
	"cluster": `
cluster: {name: east, advertise: "amqp://127.0.0.1:5672"}
nats: nats://n1.example:4222
`,
	"nats": `
cluster: {name: east, advertise: "amqp://127.0.0.1:5672"}
nats: {url: "nats://n1.example:4222", user: fingerpost, passwordFile: password}
`,
}

// exampleBlock returns the example of a section as Markdown.
func exampleBlock(t *testing.T, section string) string {
	t.Helper()
	example, found := sectionExamples[section]
	if !found {
		t.Errorf("sectionExamples lacks the section %s", section)
	}
	return "```yaml" + example + "```\n\n"
}

// The examples pass the steps of router --check: ReadConfig, the program's defaults, and Check.
func TestTheExamplesOfTheReferencePagePassTheCheck(t *testing.T) {
	t.Parallel()
	for section, example := range sectionExamples {
		t.Run(section, func(t *testing.T) {
			d := newTableDir(t)
			d.keepAuthority()
			d.keep("password", []byte("secret"))
			d.keep("keys.json", []byte(`{"keys": {"app": {"token": "secret", "domain": "acme", "relay": true}}}`))
			d.keep("components.yaml", []byte("platform: lab"))
			c, err := ReadConfig(d.keep("router.yaml", []byte(example)))
			if err != nil {
				t.Fatal(err)
			}
			if len(c.Listeners) == 0 {
				c.ListenByDefault()
			}
			c.KeepStateByDefault(t.TempDir())
			if err := Check(c); err != nil {
				t.Error(err)
			}
		})
	}
}
