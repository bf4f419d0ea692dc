package admin

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"
)

const (
	streamPing    = 15 * time.Second // interval of the keep-alive comment that detects disconnected clients
	statusDefault = time.Second      // interval between statuses in /events?status
)

// stream writes server-sent events (WHATWG HTML, section 9.2). It belongs to one goroutine.
type stream struct {
	w http.ResponseWriter
	c *http.ResponseController
}

func openStream(w http.ResponseWriter) *stream {
	h := w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no")
	w.WriteHeader(http.StatusOK)
	s := &stream{w: w, c: http.NewResponseController(w)}
	_ = s.c.Flush() // the next send detects a disconnected client
	return s
}

// send writes one event; id 0 is left out.
func (s *stream) send(kind string, id uint64, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}

	if id != 0 {
		if _, err := fmt.Fprintf(s.w, "id: %d\n", id); err != nil {
			return err
		}
	}

	if _, err := fmt.Fprintf(s.w, "event: %s\ndata: %s\n\n", kind, b); err != nil {
		return err
	}
	return s.c.Flush()
}

func (s *stream) ping() error {
	if _, err := fmt.Fprint(s.w, ":\n\n"); err != nil {
		return err
	}
	return s.c.Flush()
}
