package routetable

// Encoding says how captured text is written into a route's address. The rest of the address stays
// as it is written.
type Encoding uint8

// The encodings.
const (
	EncodeNone    Encoding = iota
	EncodePercent          // every byte but the unreserved characters of RFC 3986, 2.3, becomes %XX
)

var encodingNames = [...]string{"none", "percent"}

func (e Encoding) String() string { return nameOf(encodingNames[:], int(e)) }

// MarshalText returns the name, for JSON.
func (e Encoding) MarshalText() ([]byte, error) { return []byte(e.String()), nil }

// UnmarshalText reads the name.
func (e *Encoding) UnmarshalText(text []byte) error {
	n, err := readName("encode", encodingNames[:], string(text))
	*e = Encoding(n)
	return err
}

func isUnreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '.' || c == '_' || c == '~'
}

// size returns how many bytes appendTo appends for the text.
func (e Encoding) size(text string) int {
	n := len(text)
	if e == EncodePercent {
		for i := range len(text) {
			if !isUnreserved(text[i]) {
				n += 2
			}
		}
	}
	return n
}

func (e Encoding) appendTo(dst []byte, text string) []byte {
	if e == EncodeNone {
		return append(dst, text...)
	}
	const digits = "0123456789ABCDEF"
	for i := range len(text) {
		if c := text[i]; isUnreserved(c) {
			dst = append(dst, c)
		} else {
			dst = append(dst, '%', digits[c>>4], digits[c&0xf])
		}
	}
	return dst
}
