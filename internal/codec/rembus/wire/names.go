package wire

import (
	"net/url"
	"strings"
	"uuid"

	"github.com/fingerpost/fingerpost/internal/route/address"
)

// MaxName is the length limit of a component name or a topic, in bytes.
const MaxName = 4 << 10

// NewAnonymousName returns a random UUID (RFC 9562, version 4), which Rembus treats as anonymous.
func NewAnonymousName() string { return uuid.NewV4().String() }

// IsNamed reports whether a name's session outlives its connections. UUIDs and numbers do not.
func IsNamed(name string) bool { return !address.IsAnonymousPeer(name) }

// TenantOf returns the part of a name after its first dot, or ".". In NAME@URL only NAME counts.
func TenantOf(name string) string {
	if at, _, ok := strings.Cut(name, "://"); ok {
		if i := strings.LastIndexByte(at, '@'); i >= 0 {
			name = name[:i]
		}
	}
	if _, tenant, ok := strings.Cut(name, "."); ok && tenant != "" {
		return tenant
	}
	return "."
}

// CleanName returns the name in an identity, which may be a URL: its path, without outer slashes.
func CleanName(name string) string {
	if strings.Contains(name, "://") || strings.HasPrefix(name, "//") {
		u, err := url.Parse(name)
		if err != nil {
			return ""
		}
		name = u.Path
	}
	return strings.TrimSuffix(strings.TrimPrefix(name, "/"), "/")
}

// NameProblem returns what is wrong with a name or a topic, or "" if it is valid.
func NameProblem[T string | []byte](name T) string {
	switch {
	case len(name) == 0:
		return "empty"
	case len(name) > MaxName:
		return "too long"
	case string(name) == "." || string(name) == "..":
		return "not a name"
	}
	for i := 0; i < len(name); i++ {
		if name[i] < 0x20 || name[i] == 0x7f {
			return "control characters"
		}
	}
	return ""
}

// IsPattern reports whether a topic contains a wildcard.
func IsPattern(topic string) bool { return strings.IndexByte(topic, '*') >= 0 }
