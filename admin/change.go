package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/once"
)

// changes reports whether a call is one of those that the audit log keeps. Waiting changes nothing that stays.
func (r route) changes() bool { return r.Method != http.MethodGet && r.ID != "waitVolume" }

// change serves a call that changes something: one at a time for each resource, when it is as the caller thinks it is,
// once for each idempotency key, and into the audit log.
func (s *Server) change(c echo.Context, r route, req *request) error {
	ctx := c.Request().Context()
	if req.body == nil && c.Request().Body != nil {
		b, err := io.ReadAll(c.Request().Body) // it is in memory already
		if err != nil {
			return fmt.Errorf("%w: body: %w", api.ErrInvalid, err)
		}
		req.body = b
		c.Request().Body = io.NopCloser(bytes.NewReader(b))
	}
	if err := checkEntries(req.body); err != nil {
		return err
	}
	state := s.states[r.Path]
	if state != nil && !r.Long {
		unlock, err := s.locks.lock(ctx, s.lockName(ctx, r, req))
		if err != nil {
			return err
		}
		defer unlock()
	}
	if err := s.mayNote(ctx); err != nil {
		return err
	}
	if err := checkText(req.body); err != nil {
		return err
	}
	before := settings(ctx, state, req)
	note := s.noted(ctx, r, req, before)
	err := s.ifMatch(req, before, state != nil)
	if err == nil {
		err = s.onceOnly(c, r, req)
	}
	after := req.after
	if after == nil {
		after = req.result
	}
	note(c.Response().Status, errors.Join(err, req.failed), after)
	return err
}

// settings returns what can be changed of a resource; nil when it is not there.
func settings(ctx context.Context, state func(context.Context, *request) (any, error), req *request) any {
	if state == nil {
		return nil
	}
	v, err := state(ctx, req)
	if err != nil {
		return nil
	}
	return v
}

// etag names what can be changed of a resource as it is now (RFC 9110 section 8.8.3). Counters that change by
// themselves are no part of it.
func etag(state any) string {
	b, err := json.Marshal(state)
	if err != nil {
		return ""
	}
	return `"` + sum16(b) + `"`
}

// ifMatch refuses a change of something that is not as the caller thinks (RFC 9110 section 13.1.1).
func (s *Server) ifMatch(req *request, before any, known bool) error {
	want := req.http.Header.Values("If-Match")
	if len(want) == 0 {
		return nil
	}
	if !known {
		return fmt.Errorf("%w: this call has no ETag to match", api.ErrInvalid)
	}
	if before != nil && matchesAny(want, etag(before)) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: it is not as If-Match says", api.ErrStale), "read it again, and decide again")
}

// onceOnly answers, or gives the answer again that a call with the same idempotency key was given.
func (s *Server) onceOnly(c echo.Context, r route, req *request) error {
	key := req.http.Header.Get("Idempotency-Key")
	if key == "" || r.Method != http.MethodPost || req.wantsStream() {
		return s.answer(c, r, req)
	}
	who := auth.From(c.Request().Context())
	signed := bytes.Join([][]byte{[]byte(r.Method), []byte(req.http.URL.RequestURI()), req.body}, []byte{0})
	earlier, finish, err := s.once.Begin(who.Via+" "+who.Name, key, signed)
	if err != nil {
		return err
	}
	if earlier != nil {
		h := c.Response().Header()
		for k, v := range earlier.Header {
			h[k] = v
		}
		h.Set("Idempotent-Replayed", "true")
		req.again = true
		return c.Blob(earlier.Status, earlier.Header.Get("Content-Type"), earlier.Body)
	}
	var kept *once.Answer
	defer func() { finish(kept) }()
	tee := &recorder{ResponseWriter: c.Response().Writer}
	c.Response().Writer = tee
	err = s.answer(c, r, req)
	c.Response().Writer = tee.ResponseWriter
	if err == nil && tee.status < http.StatusMultipleChoices && !tee.long {
		kept = &once.Answer{Status: tee.status, Header: pick(tee.Header(), "Content-Type", "Location", "Etag", "Preference-Applied"), Body: tee.body.Bytes()}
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

// recorder keeps a copy of an answer, unless it is long.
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

// noted writes the beginning of a change to the audit log, and returns what writes its end.
func (s *Server) noted(ctx context.Context, r route, req *request, before any) func(status int, err error, after any) {
	who := auth.From(ctx)
	seq, err := s.audit.Begin(api.AuditEntry{Who: who.Name, Role: string(who.Role), Via: who.Via, From: who.Address, Action: r.ID,
		Target: clipped(req.http.URL.RequestURI()), Request: s.detail(who, audit.Redact(req.body)), Before: s.detail(who, audit.RedactValue(before))})
	if err != nil {
		s.auditFailed(r.ID, who, err)
		return func(int, error, any) {}
	}
	return func(status int, err error, after any) {
		problem := ""
		if err != nil {
			p := api.ProblemOf(err)
			status, problem = p.Status, p.Error()
		} else if req.again {
			problem = "answered again, for the same idempotency key"
		}
		if err := s.audit.End(seq, status, clipped(problem), s.detail(who, audit.RedactValue(after))); err != nil {
			s.auditFailed(r.ID, who, err)
		}
	}
}

// auditFailed says where people look that the audit log lacks something.
func (s *Server) auditFailed(action string, who auth.Caller, err error) {
	s.log.Error("the audit log could not be written", "action", action, "who", who.Name, "from", who.Address, "error", err)
	s.journal.Publish(api.Event{Level: "error", Kind: "audit.failed",
		Text: fmt.Sprintf("%s by %s from %s is not in the audit log: %v", action, who.Name, who.Address, err)})
}

// locks let one change at a time to a resource. Different ones may share a lock.
type locks struct {
	seed maphash.Seed
	all  [64]chan struct{}
}

func newLocks() *locks {
	l := &locks{seed: maphash.MakeSeed()}
	for i := range l.all {
		l.all[i] = make(chan struct{}, 1)
	}
	return l
}

func (l *locks) lock(ctx context.Context, name string) (unlock func(), err error) {
	c := l.all[maphash.String(l.seed, name)%uint64(len(l.all))]
	select {
	case c <- struct{}{}:
		return func() { <-c }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("%w: another change of it: %w", api.ErrUnavailable, ctx.Err())
	}
}
