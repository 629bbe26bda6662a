package ctl

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
)

// errNeedsRows means that a router cannot accept a file as it is. routectl then parses the file,
// and sends the routes in the syntax that every release reads.
var errNeedsRows = errors.New("the router does not accept the file as it is")

// loadText loads a large file without parsing it, so that only the router does that work, and
// routectl holds one chunk at a time. With errNeedsRows nothing has been read from in.
func (t *remote) loadText(ctx context.Context, in io.Reader, size int64, o loadOptions) (result, error) {
	session, maxFile, err := t.begin(ctx, o)
	if err != nil {
		return result{}, err
	}
	if size > maxFile {
		t.abort(ctx, session)
		return result{}, errNeedsRows
	}
	name := inputName(o.source)
	err = t.sendFile(ctx, session, in, size, o)
	if err != nil {
		return result{}, err
	}
	o.tell("the router checks and loads %s", name)
	x, err := t.commit(ctx, session, o)
	return x, ofFile("load", err, name)
}

// sendFile sends the text of a file as it is.
func (t *remote) sendFile(ctx context.Context, session string, in io.Reader, size int64, o loadOptions) error {
	name := inputName(o.source)
	sent := int64(0)
	write := func(w io.Writer) error {
		_, err := io.Copy(w, in)
		if _, ours := errors.AsType[*fault](err); err != nil && !ours && ctx.Err() == nil {
			return failure("load: read %s: %v", name, err)
		}
		return err
	}
	return t.send(ctx, session, write, func(chunk []byte) {
		sent += int64(len(chunk))
		if sent <= size && o.source != "-" {
			o.tell("sent %d%% of %s", sent*100/size, name)
		} else {
			o.tell("sent %d MiB", sent>>20)
		}
	})
}

// begin begins a load. maxFile is the size of the largest file that the router accepts unparsed. It
// is 0 for a router that may read a file differently than this routectl.
func (t *remote) begin(ctx context.Context, o loadOptions) (session string, maxFile int64, err error) {
	mode := cmp.Or(o.mode, "replace")
	if o.merge {
		mode = "merge"
	}
	arguments := map[string]any{"mode": mode, "source": sourceName(o.source), "ifRevision": o.ifRevision}
	a, err := t.ask(context.WithoutCancel(ctx), "LOAD-BEGIN", arguments)
	m, _ := a.body.(map[string]any)
	return stringOf(m, "session"), wholeOr(m["maxFile"], 0), err
}

// send sends what write writes as the text of a load, and calls sent after each chunk. After an
// error or an interrupt it aborts the load.
func (t *remote) send(ctx context.Context, session string, write func(io.Writer) error, sent func(chunk []byte)) error {
	size := t.chunkSize()
	chunks := bufio.NewWriterSize(chunkWriter{size, func(chunk []byte) error {
		_, err := t.ask(ctx, "LOAD-CHUNK", map[string]any{"session": session, "text": chunk})
		if err == nil {
			sent(chunk)
		}
		return err
	}}, size)
	err := write(chunks)
	if err == nil {
		err = cmp.Or(chunks.Flush(), ctx.Err())
	}
	if err != nil {
		t.abort(ctx, session)
	}
	return err
}

// chunkSize returns how much text fits into a request that the router accepts.
func (t *remote) chunkSize() int {
	if m, ok := t.caller.(*manager); ok && m.maxRequest > 0 {
		return int(max(1, min(chunkBytes, m.maxRequest/2))) // The rest is for the request's other fields.
	}
	return chunkBytes
}

// chunkWriter calls send with what is written to it, at most size bytes at a time.
type chunkWriter struct {
	size int
	send func(chunk []byte) error
}

func (w chunkWriter) Write(text []byte) (n int, err error) {
	for chunk := range slices.Chunk(text, w.size) {
		if err := w.send(chunk); err != nil {
			return n, err
		}
		n += len(chunk)
	}
	return n, nil
}
