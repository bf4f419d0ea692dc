package admin

import (
	"bytes"
	"errors"
	"net/http"
	"sync"

	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/once"
)

// change serves a call that changes a resource. It serializes the changes to each resource, checks
// If-Match, applies the idempotency key and writes the audit log.
func (d *dispatcher) change(w http.ResponseWriter, r *route, req *request) error {
	ctx := req.http.Context()
	if err := checkEntries(req.Body); err != nil {
		return err
	}

	if r.State != nil && !r.Long {
		done, err := d.turns.lock(ctx, d.routes.resource(ctx, r.Spec, req.Path))
		if err != nil {
			return err
		}
		defer done()
	}

	if err := d.audit.checkRate(ctx); err != nil {
		return err
	}
	if err := checkText(req.Body); err != nil {
		return err
	}

	req.before = d.routes.state(r, req)
	begin := sync.OnceValue(func() func(int, error, any) { return d.audit.begin(ctx, r.ID, req, req.before) })
	if r.Spec != calls.ForcePair.Spec { // until that call has been served, writes to the audit log may wait for the lost partner
		begin()
	}

	err := ifMatch(req, req.before, r.State != nil)
	if err == nil {
		err = d.serveOnce(w, r, req)
	}

	after := req.after
	if after == nil {
		after = req.result
	}

	begin()(req.status, errors.Join(err, req.failed), after)
	return err
}

// serveOnce serves the call, or replays the response of an earlier call with the same idempotency
// key.
func (d *dispatcher) serveOnce(w http.ResponseWriter, r *route, req *request) error {
	key := req.http.Header.Get("Idempotency-Key")
	if key == "" || r.Method != http.MethodPost || req.wantsStream() {
		return d.answer(w, r, req)
	}

	who := auth.From(req.http.Context())
	signed := bytes.Join([][]byte{[]byte(r.Method), []byte(req.http.URL.RequestURI()), req.Body}, []byte{0})
	earlier, finish, err := d.once.Begin(who.Via+" "+who.Name, key, signed)
	if err != nil {
		return err
	}

	if earlier != nil {
		h := w.Header()
		for k, v := range earlier.Header {
			h[k] = v
		}
		h.Set("Idempotent-Replayed", "true")
		req.status, req.replayed = earlier.Status, true
		w.WriteHeader(earlier.Status)
		_, _ = w.Write(earlier.Body) // the client may have disconnected
		return nil
	}

	var kept *once.Answer
	defer func() { finish(kept) }()

	tee := &recorder{ResponseWriter: w}
	err = d.answer(tee, r, req)
	if err == nil && tee.status < http.StatusMultipleChoices && !tee.long {
		kept = &once.Answer{
			Status: tee.status,
			Header: pick(tee.Header(), "Content-Type", "Location", "Etag", "Preference-Applied"),
			Body:   tee.body.Bytes(),
		}
	}

	return err
}

func pick(h http.Header, names ...string) http.Header {
	out := make(http.Header)
	for _, n := range names {
		if v := h[n]; v != nil {
			out[n] = v
		}
	}
	return out
}

// recorder keeps a copy of a response, unless it is too long.
type recorder struct {
	http.ResponseWriter
	status int
	body   bytes.Buffer
	long   bool
}

// WriteHeader implements http.ResponseWriter.
func (r *recorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (r *recorder) Write(b []byte) (int, error) {
	if r.long = r.long || r.body.Len()+len(b) > once.BodyBytesMax; !r.long {
		r.body.Write(b)
	}
	return r.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController through.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
