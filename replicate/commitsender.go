package replicate

import (
	"context"
	"crypto/sha256"
	"errors"
	"sync"

	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// commitSender keeps volumes that did not change off the link. The zero value is ready, and safe for concurrent use.
type commitSender struct {
	last sync.Map // by ident.GroupID, the encoded commit that a node which takes deltas has answered last
}

// send makes the call for c, which q has encoded. A node that can not use the delta is sent the whole: it is of an earlier
// build, or has made the point already.
func (s *commitSender) send(ctx context.Context, calls rpc.ProviderClient, q *rpc.CommitRequest, c *chain.Commit) (*rpc.CommitReply, error) {
	whole := q.Commit
	if last, ok := s.last.LoadAndDelete(c.Group); ok && sha256.Sum256(last.([]byte)) == c.Previous.Digest {
		q.Commit = chain.Delta(whole, last.([]byte))
	}
	reply, err := calls.Commit(ctx, q)
	if errors.Is(err, rpc.ErrBadRequest) && chain.IsDelta(q.Commit) {
		q.Commit = whole
		reply, err = calls.Commit(ctx, q)
	}
	if reply.GetTakesDeltas() {
		s.last.Store(c.Group, whole)
	}
	return reply, err
}
