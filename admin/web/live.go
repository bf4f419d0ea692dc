package web

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

const (
	liveEvery = time.Second     // interval between checks for changes
	livePing  = 5 * time.Second // the longest pause between events; with them, both ends detect a lost connection
)

// follow streams a page's changes as server-sent events (WHATWG HTML, section 9.2) until the client
// disconnects or the site stops. A "parts" event carries the parts that changed, "page" tells the
// browser to reload because the layout changed, and "samples" carries data for the charts. The
// browser names the layout that it shows, which may be outdated before the stream opens.
func (v *visit) follow(w http.ResponseWriter) {
	out := openStream(w, v.http)
	defer out.close()

	tick := time.NewTicker(liveEvery)
	defer tick.Stop()

	seen, shown, quiet := map[string]string{}, v.http.URL.Query().Get("layout"), time.Now()
	for {
		parts, err := v.render(v.http.Context())
		if err != nil {
			v.site.opt.Fail(v.http, err)
			return
		}

		now := v.layout(parts)
		if shown != "" && shown != now {
			_ = out.send("page", nil)
			return
		}

		shown = now
		sent, err := v.sendChanges(out, parts, seen)
		if err == nil && !sent && time.Since(quiet) > livePing {
			sent, err = true, out.send("ping", nil)
		}
		if err != nil {
			return
		}
		if sent {
			quiet = time.Now()
		}

		select {
		case <-v.http.Context().Done():
			return
		case <-v.site.ctx.Done():
			return
		case <-tick.C:
			v.status = v.site.opt.Source.Status()
		}
	}
}

// sendChanges sends the parts that differ from those in seen, and new samples. A new stream sends
// the empty parts too, because the browser may still show their earlier content.
func (v *visit) sendChanges(out *stream, parts []rendered, seen map[string]string) (sent bool, err error) {
	changed := []rendered{}
	for _, p := range parts {
		if html, known := seen[p.ID]; !known || html != string(p.HTML) {
			seen[p.ID] = string(p.HTML)
			changed = append(changed, p)
		}
	}

	if len(changed) > 0 {
		if err := out.send("parts", changed); err != nil {
			return false, err
		}
	}

	if v.page.samples == nil {
		return len(changed) > 0, nil
	}
	if samples := v.page.samples(v); samples != nil {
		return true, out.send("samples", samples)
	}
	return len(changed) > 0, nil
}

// layout returns a hash of what a stream cannot update in place: the set of parts, and the page's
// variant.
func (v *visit) layout(parts []rendered) string {
	names := idsOf(parts)
	if v.page.variant != nil {
		names = append(names, v.page.variant(v))
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", names)))
}

func idsOf(parts []rendered) []string {
	out := make([]string, 0, len(parts))
	for _, p := range parts {
		out = append(out, p.ID)
	}
	return out
}

// stream is an open response of server-sent events, compressed if the client accepts that.
type stream struct {
	w *encoder
	c *http.ResponseController
}

func openStream(w http.ResponseWriter, r *http.Request) *stream {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	s := &stream{w: compress(w, r), c: http.NewResponseController(w)}
	s.w.WriteHeader(http.StatusOK)
	_ = s.flush() // the next send detects a disconnected client
	return s
}

func (s *stream) send(kind string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(s.w, "event: %s\ndata: %s\n\n", kind, b); err != nil {
		return err
	}
	return s.flush()
}

func (s *stream) flush() error {
	if err := s.w.Flush(); err != nil {
		return err
	}
	return s.c.Flush()
}

func (s *stream) close() { _ = s.w.Close() }
