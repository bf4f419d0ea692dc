package replicate

import (
	"context"
	"crypto/sha256"
	"errors"
	"sync"

	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// commitSender sends commits as deltas, which omit unchanged volumes. The zero value is ready to
// use. It is safe for concurrent use.
type commitSender struct {
	last sync.Map // maps ident.GroupID to the last encoded commit acknowledged by a node that accepts deltas
}

// send sends the request q, which holds the encoding of c. If the node rejects the delta, because
// it runs an older build or has already created the point, send retries with the full commit.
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
