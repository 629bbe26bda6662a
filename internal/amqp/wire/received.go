package wire

// Brokers pass on strings that are not UTF-8, and symbols that are not ASCII. The functions here read
// such a message for an application, since a broker would discard it after a rejection.

// textRule says which bytes a string or a symbol may have.
type textRule uint8

const (
	checkedText textRule = iota
	anyText
)

// ScanReceived is ScanMessage without the check of text.
func ScanReceived(payload []byte, s *Sections) error { return scan(payload, s, true, anyText) }

// ParseReceived is Parse without the checks of text.
func (m *Message) ParseReceived(payload []byte) error { return m.parse(payload, anyText, nil) }

// ParseReceived is Parse without the checks of text.
func (p *Properties) ParseReceived(section []byte) (rest []byte, err error) {
	return p.parse(section, anyText)
}
