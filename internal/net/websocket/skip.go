package websocket

import "github.com/gobwas/ws"

// HeadBytes is how much of an oversized message is shown to the function passed to SetSkip.
const HeadBytes = 1 << 10

// MaxSkipped is the size of the largest message that is read only to be discarded.
const MaxSkipped = 1 << 30

// SetSkip sets a function that decides about each message over Options.MaxMessage. f gets the
// beginning of the message, and returns true to discard it, or false to end the connection. Only
// the goroutine that calls Next may call SetSkip, and f runs on that goroutine.
func (c *Conn) SetSkip(f func(head []byte, text bool) bool) { c.skip = f }

// skipFrame discards a frame of a message that is too long, if the owner agrees. Its header has size bytes.
func (c *Conn) skipFrame(h *ws.Header, size int) error {
	tooLong := &CloseError{Code: TooBig, Text: "the message is too long"}
	if c.skip == nil || h.Length > MaxSkipped-c.skipped {
		return tooLong
	}
	if c.skipped == 0 {
		need := size + int(min(h.Length, HeadBytes))
		if len(c.reader.Bytes()) < need {
			return c.fill(need)
		}
		if !c.skip(c.headOf(h, c.reader.Bytes()[size:need])) {
			return tooLong
		}
		c.forget()
	}
	for left := size + int(h.Length); left > 0; {
		if len(c.reader.Bytes()) == 0 {
			if err := c.fill(1); err != nil {
				return err
			}
		}
		n := min(left, len(c.reader.Bytes()))
		c.reader.Use(n)
		left -= n
	}
	c.fragmented = !h.Fin
	c.skipped += h.Length
	if h.Fin {
		c.skipped = 0
	}
	return nil
}

// headOf returns the beginning of the message to which a frame with this first part belongs.
func (c *Conn) headOf(h *ws.Header, part []byte) (head []byte, text bool) {
	if h.Masked {
		ws.Cipher(part, h.Mask, 0)
	}
	if !c.fragmented {
		return part, h.OpCode == ws.OpText
	}
	if c.whole != nil {
		head = append(head, (*c.whole)[:min(c.wholeLen, HeadBytes)]...)
	}
	head = append(head, part...)
	return head[:min(len(head), HeadBytes)], c.text
}
