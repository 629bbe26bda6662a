package auth

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/fingerpost/fingerpost/internal/base/jwks"
	"github.com/fingerpost/fingerpost/internal/base/keyfile"
	"github.com/fingerpost/fingerpost/internal/base/smallfile"
)

// TokenReviewOptions say where the Kubernetes API is, and which tokens are accepted.
type TokenReviewOptions struct {
	URL       string // https://HOST:PORT, or "in-cluster"
	CA        string // file of the server's authority; empty: the system's, or the cluster's
	TokenFile string // the router's own token, read for each request; empty: none, or the pod's
	Token     string // if not empty, it is used in place of TokenFile
	Namespace string // the namespace of the components' accounts; see checkNamespace
	Audience  string // the audience that a token must name; empty: the API server's own
}

// TokenReview verifies tokens by asking the Kubernetes API.
type TokenReview struct {
	url, tokenFile, token string
	namespace, audience   string
	client                *http.Client
}

// serviceAccount is the folder with a pod's token and the cluster's authority.
const serviceAccount = "/var/run/secrets/kubernetes.io/serviceaccount/"

// NewTokenReview returns a verifier. It does not contact the API server.
func NewTokenReview(o TokenReviewOptions) (*TokenReview, error) {
	if o.URL == "in-cluster" {
		host := os.Getenv("KUBERNETES_SERVICE_HOST")
		port := os.Getenv("KUBERNETES_SERVICE_PORT")
		if host == "" || port == "" {
			return nil, errors.New("in-cluster: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set")
		}
		o.URL = "https://" + net.JoinHostPort(host, port)
		o.CA = cmp.Or(o.CA, serviceAccount+"ca.crt")
		o.TokenFile = cmp.Or(o.TokenFile, serviceAccount+"token")
	}
	transport := &http.Transport{
		TLSHandshakeTimeout: 5 * time.Second,
		IdleConnTimeout:     time.Minute,
		TLSClientConfig:     &tls.Config{MinVersion: tls.VersionTLS12},
	}
	if o.CA != "" {
		text, err := smallfile.ReadText(o.CA, 1<<20)
		if err == nil {
			text, err = keyfile.ReadPEM(o.CA, text)
		}
		if err != nil {
			return nil, err
		}
		pool := x509.NewCertPool()
		if !pool.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s: no certificate in the file", o.CA)
		}
		transport.TLSClientConfig.RootCAs = pool
	}
	url := strings.TrimSuffix(o.URL, "/") + "/apis/authentication.k8s.io/v1/tokenreviews"
	return &TokenReview{url, o.TokenFile, o.Token, o.Namespace, o.Audience, &http.Client{Transport: transport, Timeout: 10 * time.Second}}, nil
}

// tokenReview is the API's object.
type tokenReview struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Spec       struct {
		Token     string   `json:"token"`
		Audiences []string `json:"audiences,omitempty"`
	} `json:"spec"`
	Status struct {
		Authenticated bool     `json:"authenticated"`
		Audiences     []string `json:"audiences,omitempty"`
		Error         string   `json:"error,omitempty"`
		User          struct {
			Username string `json:"username,omitempty"`
		} `json:"user"`
	} `json:"status"`
}

// Verify asks the API server, and returns the service account that its answer names. A text that
// does not have the form of a JWT may be the secret of an identity, and is not sent.
func (r *TokenReview) Verify(ctx context.Context, text string) (account string, err error) {
	if len(text) > jwks.MaxToken || strings.Count(text, ".") != 2 || !strings.HasPrefix(text, jwtPrefix) {
		return "", ErrPass
	}
	if err := jwks.CheckHeader(text); errors.Is(err, jwks.ErrCritical) {
		return "", err
	}
	answer, err := r.ask(ctx, text)
	if err != nil {
		return "", fmt.Errorf("token review: %w", err)
	}
	status := &answer.Status
	name, isAccount := strings.CutPrefix(status.User.Username, "system:serviceaccount:")
	namespace, account, _ := strings.Cut(name, ":")
	switch {
	case !status.Authenticated:
		return "", fmt.Errorf("token review: not authenticated: %s", status.Error)
	case r.audience != "" && !slices.Contains(status.Audiences, r.audience):
		return "", fmt.Errorf("token review: the token is not for the audience %q", r.audience)
	case !isAccount || account == "":
		return "", fmt.Errorf("token review: the token belongs to %q", status.User.Username)
	}
	if err := checkNamespace(namespace, r.namespace); err != nil {
		return "", fmt.Errorf("token review: %w", err)
	}
	return account, nil
}

// jwtPrefix is how a JSON object begins in base64.
const jwtPrefix = "ey"

func (r *TokenReview) ask(ctx context.Context, text string) (*tokenReview, error) {
	q := tokenReview{APIVersion: "authentication.k8s.io/v1", Kind: "TokenReview"}
	q.Spec.Token = text
	if r.audience != "" {
		q.Spec.Audiences = []string{r.audience}
	}
	body, err := json.Marshal(&q)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/json")
	if r.token != "" {
		request.Header.Set("Authorization", "Bearer "+r.token)
	} else if r.tokenFile != "" {
		own, err := smallfile.ReadText(r.tokenFile, jwks.MaxToken)
		if err != nil {
			return nil, err
		}
		request.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(own)))
	}
	response, err := r.client.Do(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusCreated, http.StatusOK:
	case http.StatusUnauthorized, http.StatusForbidden:
		return nil, fmt.Errorf("status %d: permission denied: the router's tokenFile needs a valid token of an account with the cluster role system:auth-delegator",
			response.StatusCode)
	default:
		return nil, fmt.Errorf("status %d", response.StatusCode)
	}
	answer := &tokenReview{}
	return answer, json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(answer)
}
