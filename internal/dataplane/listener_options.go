package dataplane

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/fingerpost/fingerpost/internal/access"
	"github.com/fingerpost/fingerpost/internal/amqp"
	"github.com/fingerpost/fingerpost/internal/amqp/routeby"
)

// ListenOptions configures a listener. forwarder.ListenOptions documents its fields.
type ListenOptions struct {
	Address            string
	TLS                *tls.Config
	WebSocket          *amqp.WebSocketOptions
	ProxyFrom          []netip.Prefix
	SASL               []string
	IdleTimeout        time.Duration
	AllowInsecurePlain bool
	Direct             bool
	Shared             bool
	WholeOnly          bool
	RejectFailures     bool
	PassFailures       bool
	RouteBy            string
	RouteWait          time.Duration
	Home               string
	OtherProtocols     bool
	Send               []string
}

// listener holds the options of an open listener.
type listener struct {
	ListenOptions
	delegated *access.Account // the account of a client whose login the home's broker has checked
}

// validate refuses options that can never work.
func (o *ListenOptions) validate() error {
	if o.OtherProtocols && (o.Home == "" || o.WebSocket != nil) {
		return errors.New("OtherProtocols needs Home, and does not go with WebSocket")
	}
	if o.RejectFailures && o.PassFailures {
		return errors.New("RejectFailures and PassFailures contradict each other: set at most one")
	}
	if !routeby.IsValid(o.RouteBy) {
		return fmt.Errorf("RouteBy is %q: choose %q or %q", o.RouteBy, routeby.To, routeby.Target)
	}
	if c := o.TLS; c != nil && len(c.Certificates) == 0 && c.GetCertificate == nil && c.GetConfigForClient == nil {
		return errors.New("TLS has no certificate: set Certificates or GetCertificate")
	}
	for _, name := range o.SASL {
		if !slices.Contains(Mechanisms(), name) && !amqp.IsOnlyDelegated(name) {
			return fmt.Errorf("SASL has the unknown mechanism %q: choose from %v", name, Mechanisms())
		}
	}
	return nil
}

// mechanisms returns the names of the SASL mechanisms that the listener may offer.
func (o *ListenOptions) mechanisms() []string {
	if len(o.SASL) == 0 {
		return Mechanisms()
	}
	return o.SASL
}

// verifiesCertificate reports whether a listener without SASL lets a client log in with a
// certificate. The state of a connection does not show that if the client has sent none.
func (o *ListenOptions) verifiesCertificate(nc net.Conn) bool {
	config := o.TLS
	secured := amqp.Secured(nc)
	if config == nil || secured == nil || len(o.SASL) > 0 {
		return false
	}
	if config.GetConfigForClient != nil {
		chosen, err := config.GetConfigForClient(&tls.ClientHelloInfo{ServerName: secured.ConnectionState().ServerName, Conn: secured.NetConn()})
		if err != nil {
			return true // In doubt, the client has to log in.
		}
		config = cmp.Or(chosen, config)
	}
	return config.ClientAuth >= tls.VerifyClientCertIfGiven
}

// Mechanisms returns the names of all SASL mechanisms, the most preferred first.
func Mechanisms() []string {
	return []string{"SCRAM-SHA-256", "SCRAM-SHA-512", "SCRAM-SHA-1", "EXTERNAL", "PLAIN", "ANONYMOUS"}
}
