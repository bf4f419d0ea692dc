package pair

import (
	"errors"
	"time"

	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/mirror"
)

// The mirror is attached only after the primary has started. Until then, the primary reads the
// partner's copy on the control connection.

type readRequest struct {
	Path string `json:"path"`
	Off  int64  `json:"off"`
	N    int64  `json:"n"`
}

type readReply struct {
	Bytes []byte `json:"bytes,omitempty"` // empty if the range cannot be read
}

// readPartner implements mirror.Options.ReadUnattached. It does not read a copy that has continued
// on its own.
func (s *Supervisor) readPartner(path string, p []byte, off int64) bool {
	seen := s.seen.Load()
	c, other := seen.session, seen.view.Partner
	if c == nil || other == nil {
		return false
	}
	if other.State != vote.Stale && other.State != vote.Paired && other.State != vote.Resyncing {
		return false
	}

	c.reading.Lock()
	defer c.reading.Unlock()

	c.send(message{Read: &readRequest{path, off, int64(len(p))}})

	select {
	case reply := <-c.replies:
		clear(p[copy(p, reply.Bytes):])
		return !isClosed(c.broken) // otherwise the reply may be the late one to an earlier request
	case <-time.After(c.timeout):
		c.fail(errors.New("the partner has not answered a read"))
	case <-c.broken:
	}

	return false
}

// answerReads runs until the link breaks.
func (s *Supervisor) answerReads(c *session) {
	for {
		select {
		case r := <-c.reads:
			c.send(message{Data: &readReply{mirror.Read(s.opt.Data, s.opt.IsLocal, r.Path, r.Off, r.N)}})
		case <-c.broken:
			return
		}
	}
}

// offer queues v, unless it is nil. The queue is full only if the partner has more than one read in
// progress, which is not allowed.
func offer[T any](queue chan<- *T, v *T) {
	if v != nil {
		select {
		case queue <- v:
		default:
		}
	}
}
