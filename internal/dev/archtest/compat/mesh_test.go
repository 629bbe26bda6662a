package compat

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"math/big"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/fingerpost/fingerpost/internal/net/websocket"
)

// These are the frame types and statuses of Rembus that the test uses.
const (
	frameIdentity    = 0
	framePublish     = 1
	frameAdmin       = 3
	frameResponse    = 4
	frameAck         = 5
	frameAttestation = 11
	flagQoS1         = 0x10

	statusOK        = 0
	statusChallenge = 11
)

func TestReleasedMeshDataOpens(t *testing.T) {
	t.Parallel()
	r := startRouter(t, v0_1_0.copyStored(t))
	verdict := map[bool]string{true: "taken", false: "refused"}
	got := map[string]any{}

	// The subscriptions are stored too, so these two only ask for what they have missed.
	for name, missed := range map[string]int{"reader": 3, "late": 1} {
		c := r.connect()
		c.request(frameIdentity, name)
		c.request(frameAdmin, "__config__", map[string]any{"cmd": "reactive", "status": true})
		for len(c.publishes) < missed {
			c.read()
		}
		c.request(frameAdmin, "__config__", map[string]any{"cmd": "reactive", "status": false})
		got[name] = c.publishes
	}

	keyed := r.connect()
	if !keyed.attest("keyed", 0x59a7cde) {
		t.Fatal("the registered key was refused")
	}
	got["granted"] = verdict[keyed.subscribe("vault")]
	writer := r.connect()
	writer.request(frameIdentity, "writer")
	got["not granted"] = verdict[writer.subscribe("vault")]

	// A second router has no connection under that name, so only the key can be the reason.
	got["another key"] = verdict[startRouter(t, v0_1_0.copyStored(t)).connect().attest("keyed", 7)]
	v0_1_0.expect(t, "mesh.json", got)
}

// component is a minimal Rembus client.
type component struct {
	t         *testing.T
	conn      *websocket.Conn
	requests  uint64
	publishes []any // holds the topic and the data of each publish received
}

func (r *router) connect() *component {
	r.t.Helper()
	conn, err := websocket.Dial(r.t.Context(), strings.TrimPrefix(r.urls["rembus+ws"], "rembus+"), websocket.DialOptions{})
	must(r.t, err)
	limit := time.AfterFunc(time.Minute, func() { conn.Abort(errors.New("an expected frame did not come")) })
	r.t.Cleanup(func() {
		limit.Stop()
		conn.Abort(errors.New("the test is over"))
		conn.End(0, "")
	})
	return &component{t: r.t, conn: conn}
}

func (c *component) send(frame ...any) {
	b, err := cbor.Marshal(frame)
	must(c.t, err)
	c.conn.Lock()
	defer c.conn.Unlock()
	c.conn.Append(false, b)
	c.conn.Flush()
}

// read returns the next frame. It records and acknowledges a publish.
func (c *component) read() (frame []any) {
	m, _, err := c.conn.Next()
	must(c.t, err)
	must(c.t, cbor.Unmarshal(m.Data, &frame))
	if kind := frame[0].(uint64); kind&0x0f == framePublish {
		c.publishes = append(c.publishes, frame[len(frame)-2:])
		if kind&flagQoS1 != 0 {
			c.send(frameAck, frame[1])
		}
	}
	return frame
}

func (c *component) request(kind int, args ...any) (status uint64, data any) {
	c.requests++
	c.send(append([]any{kind, binary.BigEndian.AppendUint64(nil, c.requests)}, args...)...)
	for {
		if frame := c.read(); frame[0] == uint64(frameResponse) {
			return frame[2].(uint64), frame[3]
		}
	}
}

func (c *component) subscribe(topic string) bool {
	status, _ := c.request(frameAdmin, topic, map[string]any{"cmd": "subscribe"})
	return status == statusOK
}

// attest logs in with the P-256 key of the given private value.
func (c *component) attest(name string, private int64) bool {
	status, challenge := c.request(frameIdentity, name)
	if status != statusChallenge {
		c.t.Fatalf("%s got status %d and no challenge: its key is lost", name, status)
	}
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), big.NewInt(private).FillBytes(make([]byte, 32)))
	must(c.t, err)
	plain, err := cbor.Marshal([]any{challenge, name})
	must(c.t, err)
	sum := sha256.Sum256(plain)
	proof, err := ecdsa.SignASN1(rand.Reader, key, sum[:])
	must(c.t, err)
	status, _ = c.request(frameAttestation, name, proof)
	return status == statusOK
}
