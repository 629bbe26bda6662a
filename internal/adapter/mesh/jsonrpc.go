package mesh

import (
	"bytes"
	"errors"
	"net/http"

	"github.com/fingerpost/fingerpost/internal/codec/rembus/wire"
)

// handleRPC answers JSON-RPC 2.0.
func (g *gateway) handleRPC(w http.ResponseWriter, r *http.Request) {
	body, ok := g.body(w, r)
	if !ok {
		return
	}
	if len(bytes.TrimSpace(body)) == 0 {
		writeJSON(w, http.StatusOK, wire.AppendRPCError(nil, nil, wire.CodeInvalidRequest, "Invalid Request"))
		return
	}
	calls, batch, err := wire.ParseCalls(body)
	if err != nil {
		writeJSON(w, http.StatusOK, wire.AppendRPCError(nil, nil, wire.CodeFailed, err.Error()))
		return
	}
	v, refusal := g.authenticate(r)
	if v == nil {
		failCalls(calls, errors.New(refusal))
	} else {
		defer v.end()
		v.start(calls)
		v.wait(r.Context(), g.mesh.opts.RequestTimeout)
	}
	text := rpcAnswers(v, calls, batch)
	if text == nil {
		w.WriteHeader(http.StatusOK)
		return
	}
	writeJSON(w, http.StatusOK, text)
}

func failCalls(calls []wire.Call, err error) {
	for i := range calls {
		calls[i].Err = err
	}
}

// start sends all calls.
func (v *httpSession) start(calls []wire.Call) {
	for i := range calls {
		c := &calls[i]
		if c.Err == nil && len(c.Frame.Data) > v.mesh.maxBody() {
			c.Err = errors.New("the arguments are too long")
		}
		switch {
		case c.Err != nil:
		case c.Frame.Type == wire.Publish:
			v.publish(string(c.Frame.Name), c.Frame.Data)
		default:
			v.exchange.expect(c.Frame.ID)
			if v.request(&c.Frame) != nil {
				c.Err = errors.New("the request cannot be sent")
			}
		}
	}
}

// rpcAnswers returns the response body, or nil if all calls are notifications.
func rpcAnswers(v *httpSession, calls []wire.Call, batch bool) []byte {
	var b []byte
	for i := range calls {
		c := &calls[i]
		if c.Frame.Type == wire.Publish && !c.Frame.HasID && c.Err == nil {
			continue
		}
		if b == nil && batch {
			b = append(b, '[')
		} else if b != nil {
			b = append(b, ',')
		}
		if c.Err != nil {
			b = wire.AppendRPCError(b, c.ID, wire.CodeFailed, c.Err.Error())
			continue
		}
		a := v.exchange.answer(c.Frame.ID)
		b = wire.AppendRPCResponse(b, c.ID, a.status, a.data)
	}
	if b != nil && batch {
		b = append(b, ']')
	}
	return b
}
