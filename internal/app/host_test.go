package app

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/fingerpost/fingerpost/internal/admin"
	"github.com/fingerpost/fingerpost/internal/base/logqueue"
	"github.com/fingerpost/fingerpost/internal/dev/testutil/certs"
	"github.com/fingerpost/fingerpost/routetable"
)

func TestCertificatesAreJudgedByTheirDates(t *testing.T) {
	d := newTableDir(t)
	cert, key := certs.New(t).Issue(t, "router")
	d.keep("cert.pem", cert)
	d.keep("key.pem", key)
	s := d.open(withHTTP + `
listeners: [{url: 'amqps://127.0.0.1:0', tls: {cert: cert.pem, key: key.pem}}]
hops: [{url: 'amqps://127.0.0.1:2', cert: cert.pem, key: key.pem}]`)
	s.wantProblems()
	inUseAndInFiles := append(s.app.certificates(), s.app.config.certificates()...)
	for state, now := range map[string]time.Time{
		"not-yet-valid": time.Unix(-1, 0), "expiring": time.Now().AddDate(1, 0, -13), "expired": time.Now().AddDate(1, 0, 1),
	} {
		if got := certificateProblems(inUseAndInFiles, now); len(got) != 4 || got[0].State != state || !reflect.DeepEqual(got[1], got[3]) {
			t.Errorf("want four that are %s, got %v", state, got)
		}
	}
}

func TestAKeyThatNeedsConvertingIsRefusedByName(t *testing.T) {
	d := newTableDir(t)
	cert, _ := certs.New(t).Issue(t, "router")
	for content, want := range map[string]string{
		"-----BEGIN ENCRYPTED PRIVATE KEY-----\n":                   "openssl pkey -in ",
		"-----BEGIN RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\n": "is an encrypted key",
		"\x30\x82\x04\x12\x02\x01\x03\x30\x82":                      "openssl pkcs12 -in ",
		"\x30\x80\x02\x01\x03\x30\x80":                              "is a PKCS#12 file",
		"0":                                                         "PEM data",
	} {
		_, _, err := keyPair(d.keep("cert.pem", cert), d.keep("key.pem", []byte(content)))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", content, err, want)
		}
	}
}

func TestADiskThatRefusesEditsIsAProblemUntilItRecovers(t *testing.T) {
	s := newSite(t, oneListener+"state: state")
	blocker := s.path("state/write-test/in-the-way")
	if err := os.MkdirAll(blocker, 0o700); err != nil {
		t.Fatal(err)
	}
	s.app.disk.noteRefusal(errors.New("no space left on device"))
	s.app.disk.checkRecovery()
	s.wantProblems("error disk state (failing)")
	if err := os.RemoveAll(s.path("state/write-test")); err != nil {
		t.Fatal(err)
	}
	s.app.disk.checkRecovery()
	s.wantProblems()
}

func TestOtherLinesDoNotCrowdOutTheAuditLog(t *testing.T) {
	in, out := io.Pipe()
	queue := logqueue.New(out)
	a := &App{log: slog.New(Fold(NewQueuedLogHandler(queue)))}
	unfolded := slog.New(logEntityOf(a.log).out)
	for range logCapacity / 40 {
		unfolded.Info("noise")
	}
	core := admin.New(routetable.New(), admin.Options{})
	admin.SetAuditLog(core, a.log.With("node", "n1"))
	admin.AuditFailedLogin(core, "ann", "here", "wrong password")
	go func() {
		queue.Flush(time.Minute)
		out.Close()
	}()
	text, _ := io.ReadAll(in)
	problems := a.recent.Problems(a.logCounters())
	if !strings.Contains(string(text), "user=ann") || len(problems) != 1 || problems[0].Name != "stderr" {
		t.Errorf("got the problems %v, and a log that ends with %s", problems, text[len(text)-200:])
	}
}
