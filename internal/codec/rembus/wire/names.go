package wire

import (
	"net/url"
	"strings"

	"github.com/google/uuid"
)

// MaxName is the length limit of a component name or a topic, in bytes.
const MaxName = 4 << 10

// NewAnonymousName returns a random UUID (RFC 9562, version 4), which Rembus treats as anonymous.
func NewAnonymousName() string { return uuid.NewString() }

// IsNamed reports whether a name's session outlives its connections. UUIDs and numbers do not.
func IsNamed(name string) bool {
	if strings.Trim(name, "0123456789") == "" {
		return false
	}
	if len(name) != 36 {
		return true
	}
	for i := 0; i < len(name); i++ {
		if dash := i == 8 || i == 13 || i == 18 || i == 23; dash != (name[i] == '-') || (!dash && !isHex(name[i])) {
			return true
		}
	}
	return false
}

func isHex(c byte) bool { return (c >= '0' && c <= '9') || (c|0x20 >= 'a' && c|0x20 <= 'f') }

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
