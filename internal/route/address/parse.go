package address

import (
	"net/netip"
	"strconv"
	"strings"

	"github.com/fingerpost/fingerpost/internal/route/refusal"
)

// Messages that the parsers of table files use too.
const (
	OneRouteEach = "each address needs its own route: repeat the pattern for each"
	NullHost     = "this is a host named null: write null in lower case to discard"
)

// Parsed is a well-formed address with its diagnostics.
type Parsed struct {
	Hop
	Problem   string // why a router cannot use the address although it is well formed
	Warning   string // describes a likely mistake, or is empty
	authority int    // offset of the authority in the text
	slash     int    // offset of the slash after the authority, or the length of the text
}

func badAddress(offset int, what, hint string) error {
	return &refusal.Error{What: what, Where: "address, column " + strconv.Itoa(offset+1), Hint: hint}
}

// Parse splits an address into its parts. The error is a *refusal.Error.
func Parse(text string) (*Parsed, error) {
	p := &Parsed{}
	if err := p.Parse(text); err != nil {
		return nil, err
	}
	return p, nil
}

// Parse parses text into p, which must be zero. It does not allocate for a canonical address.
func (p *Parsed) Parse(text string) error {
	if len(text) > MaxBytes {
		return badAddress(0, "the address is longer than 64 KiB", "")
	}
	if text == Null {
		p.Hop = Hop{Scheme: Null, Text: Null, Key: Null}
		p.slash = len(text)
		return nil
	}
	if text == "" {
		return badAddress(0, "the address is empty", "a route that discards has the address null")
	}
	if p.parsePlain(text) {
		return nil
	}
	if scheme, ok := ReservedScheme(text); ok {
		return p.parseName(text, scheme)
	}
	return p.parseURL(text)
}

// parsePlain is the fast path for amqp://host[:port][/name] in canonical form. It reports whether
// text has that form.
func (p *Parsed) parsePlain(text string) bool {
	const start = len("amqp://")
	if !strings.HasPrefix(text, "amqp://") {
		return false
	}
	i := start
	for i < len(text) && ((text[i] >= 'a' && text[i] <= 'z') || (text[i] >= '0' && text[i] <= '9') || text[i] == '.' || text[i] == '-') {
		i++
	}
	end := i
	port := 5672
	if i > start && i < len(text) && text[i] == ':' {
		port = 0
		for i++; i < len(text) && text[i] >= '0' && text[i] <= '9' && port < 1<<16; i++ {
			port = 10*port + int(text[i]-'0')
		}
		if text[end+1:i] == "" || text[end+1] == '0' || port == 5672 || port >= 1<<16 {
			return false
		}
	}
	if end == start || (i < len(text) && text[i] != '/') {
		return false
	}
	p.Hop = Hop{Scheme: "amqp", Host: text[start:end], Port: uint16(port), Text: text, Key: text}
	if i < len(text) {
		p.Name = text[i+1:]
		p.HasName = true
	}
	p.authority = start
	p.slash = i
	return true
}

// parseName reads scheme:name. The scheme is reserved, so it wins over a reading as host and port.
func (p *Parsed) parseName(text, scheme string) error {
	name := text[len(scheme)+1:]
	if name == "" && scheme != "admin" {
		return badAddress(len(scheme)+1, scheme+": without a name", "")
	}
	canonical := text
	if text[:len(scheme)] != scheme {
		canonical = scheme + ":" + name
	}
	p.Hop = Hop{Scheme: scheme, Name: name, HasName: true, Text: canonical, Key: canonical}
	p.authority = len(text)
	p.slash = len(text)
	if AllDigits(name) && len(name) <= 5 && scheme != "link" {
		p.Warning = scheme + ": is a scheme, not a host: write amqp://" + text + " if a host and port is meant"
	} else if scheme == "event" && !isEvent(name) {
		p.Warning = "there is no such event: write event:req/TYPE, or event:res/TYPE"
	}
	return nil
}

// isEvent reports whether name has the form req/TYPE or res/TYPE.
func isEvent(name string) bool {
	direction, typ, _ := strings.Cut(name, "/")
	return (direction == "req" || direction == "res") && typ != ""
}

// parseURL reads [scheme://][user[:password]@]host[:port][/name].
func (p *Parsed) parseURL(text string) error {
	h := &p.Hop
	h.Scheme = "amqp"
	slash := strings.IndexByte(text, '/')
	if slash > 0 && text[slash-1] == ':' && strings.HasPrefix(text[slash:], "//") {
		h.Scheme = lower(text[:slash-1])
		p.authority = slash + 2
		slash = strings.IndexByte(text[p.authority:], '/')
		if slash >= 0 {
			slash += p.authority
		}
	}
	p.slash = len(text)
	if slash >= 0 {
		p.slash = slash
		h.Name = text[slash+1:]
		h.HasName = true
	}
	authority := text[p.authority:p.slash]
	at := p.authority
	if i := strings.IndexByte(authority, '@'); i >= 0 {
		p.readUserinfo(authority[:i])
		authority = authority[i+1:]
		at += i + 1
	}
	port, hasPort, err := p.readHost(authority, at)
	if err != nil {
		return err
	}
	h.Port = 5672
	if h.Scheme == "amqps" {
		h.Port = 5671
	}
	if hasPort {
		at += len(authority) - len(port)
		hint := ""
		if strings.IndexByte(h.Name, '@') >= 0 && !h.HasUser {
			hint = "a / in a password is written %2F"
		} else if h.HasName && p.authority == 0 && (h.Host == "amqp" || h.Host == "amqps") {
			hint = "a scheme is followed by ://"
		}
		n, err := strconv.ParseUint(port, 10, 32)
		switch {
		case port == "":
			return badAddress(at, "the port is empty", hint)
		case !AllDigits(port):
			// The text is not repeated: it may be a part of a password.
			return badAddress(at, "the port is not a number", hint)
		case err != nil || n > 65535:
			return badAddress(at, "the port is over 65535", hint)
		}
		h.Port = uint16(n)
	}
	switch {
	case strings.HasPrefix(h.Host, "~"):
		p.Problem = "an address with ~ is a listen address, which a route cannot use"
	case !h.IsDialled():
		p.Problem = "unsupported scheme " + strconv.Quote(h.Scheme)
	}
	p.canonical(text)
	return nil
}

// readUserinfo decodes user[:password]. As in Qpid Messenger, "%" and the next two characters are
// one byte, and a NUL ends the text.
func (p *Parsed) readUserinfo(info string) {
	user, pass, has := strings.Cut(info, ":")
	p.User = p.decode(user)
	p.HasUser = true
	if has {
		p.Password = p.decode(pass)
		p.HasPass = true
	}
}

func (p *Parsed) decode(s string) string {
	if strings.IndexByte(s, '%') < 0 && strings.IndexByte(s, 0) < 0 {
		return s
	}
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '%' && i+2 < len(s) {
			n := 0
			for n < 2 && isHex(s[i+1+n]) {
				n++
			}
			v, _ := strconv.ParseUint("0"+s[i+1:i+1+n], 16, 8)
			c = byte(v)
			if n < 2 {
				p.Warning = "the userinfo holds a % without two hex digits: write %25"
			}
			i += 2
		}
		if c == 0 {
			break
		}
		out = append(out, c)
	}
	return string(out)
}

// readHost splits host[:port]. The offset of text in the address is at.
func (p *Parsed) readHost(text string, at int) (port string, hasPort bool, err error) {
	host := text
	if end := strings.IndexByte(text, ']'); strings.HasPrefix(text, "[") && end > 0 {
		host = text[1:end]
		rest := text[end+1:]
		if i := strings.LastIndexByte(rest, ':'); i >= 0 {
			port = rest[i+1:]
			hasPort = true
			rest = rest[:i]
		}
		if rest != "" {
			p.Warning = "unexpected text between ] and the port"
		}
	} else {
		if strings.IndexByte(text, ':') != strings.LastIndexByte(text, ':') {
			if a, err := netip.ParseAddr(text); err == nil && a.Is6() {
				return "", false, badAddress(at, "an IPv6 address without brackets", "write [address]:port")
			}
		}
		if i := strings.LastIndexByte(text, ':'); i >= 0 {
			host = text[:i]
			port = text[i+1:]
			hasPort = true
		}
	}
	if strings.TrimPrefix(host, "~") == "" {
		return "", false, badAddress(at, "the host is empty", "")
	}
	if i := strings.IndexAny(host, "@[]"); i >= 0 {
		// Such a host has no canonical text, and what precedes an "@" is probably userinfo.
		return "", false, badAddress(at, "the host contains "+strconv.QuoteRune(rune(host[i])), "an @ in a user name is written %40")
	}
	p.Host = lower(host)
	if strings.ContainsFunc(host, func(r rune) bool { return r <= ' ' || r == 0x7f }) {
		p.Warning = "the host contains a space or a control character"
	} else if strings.IndexByte(host, ',') >= 0 {
		p.Warning = "the host contains a comma: " + OneRouteEach
	} else if at == 0 && IsNull(text) {
		p.Warning = NullHost
	}
	return port, hasPort, nil
}

// canonical fills Text and Key of an amqp hop that was read from text.
func (p *Parsed) canonical(text string) {
	var scratch [128]byte
	b := append(append(scratch[:0], p.Scheme...), "://"...)
	start := len(b)
	if strings.IndexByte(p.Host, ':') >= 0 {
		b = append(append(append(b, '['), p.Host...), ']')
	} else {
		b = append(b, p.Host...)
	}
	if (p.Scheme == "amqps" && p.Port != 5671) || (p.Scheme != "amqps" && p.Port != 5672) {
		b = strconv.AppendUint(append(b, ':'), uint64(p.Port), 10)
	}
	if p.HasName {
		b = append(append(b, '/'), p.Name...)
	}
	if !p.HasUser && !p.HasPass {
		p.Text = text
		if string(b) != text {
			p.Text = string(b)
		}
		p.Key = p.Text
		return
	}
	end := string(b[start:])
	p.Text = p.Scheme + "://" + Mask + "@" + end
	key := p.Scheme + "://" + strconv.Quote(p.User)
	if p.HasPass {
		key += ":" + strconv.Quote(p.Password)
	}
	p.Key = key + "@" + end
}

// lower folds ASCII letters, which is how hosts and schemes are compared. Other bytes stay.
func lower(s string) string {
	for i := 0; i < len(s); i++ {
		if s[i] >= 'A' && s[i] <= 'Z' {
			b := []byte(s)
			for ; i < len(b); i++ {
				if b[i] >= 'A' && b[i] <= 'Z' {
					b[i] |= 0x20
				}
			}
			return string(b)
		}
	}
	return s
}

// AllDigits reports whether s consists of one or more decimal digits.
func AllDigits(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] < '0' || s[i] > '9' {
			return false
		}
	}
	return s != ""
}

func isHex(c byte) bool {
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f') || (c >= 'A' && c <= 'F')
}

// URLName returns the name part of an amqp or amqps URL.
func URLName(to string) (string, bool) {
	const least = len("amqp://")
	if len(to) < least || to[0]|0x20 != 'a' {
		return "", false
	}
	var p Parsed
	if err := p.parseURL(to); err != nil {
		return "", false
	}
	if p.authority == 0 || !p.IsDialled() || !p.HasName {
		return "", false
	}
	return p.Name, true
}

// ParseHop is Parse for a caller that needs a usable hop: a Problem is an error too.
func ParseHop(text string) (*Hop, error) {
	p, err := Parse(text)
	if err != nil {
		return nil, err
	}
	if p.Problem != "" {
		return nil, &refusal.Error{What: p.Problem, Where: "address"}
	}
	return &p.Hop, nil
}
