package replicate

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// resendMeter counts the bytes that a group has sent in vain, and therefore has to send again: those
// of failed uploads, of packs that were uploaded twice, and of packs that no commit lists. The zero
// value is ready to use. It is safe for concurrent use.
type resendMeter struct {
	total atomic.Int64

	mu       sync.Mutex
	sent     []sentPack // acknowledged, and not committed yet
	reported int64      // total at the last commit
}

type sentPack struct {
	epochEnd  ident.Seq
	id        pack.ID
	linkBytes int64
}

// forUpload returns a context whose failed uploads are counted. See rpc.ForUpload.
func (m *resendMeter) forUpload(ctx context.Context) context.Context {
	return rpc.ForUpload(ctx, &m.total)
}

// packSent records that the provider has acknowledged a pack of the epoch with the given end.
func (m *resendMeter) packSent(epochEnd ident.Seq, id pack.ID, linkBytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent = append(m.sent, sentPack{epochEnd, id, linkBytes})
}

// committed counts the uploads up to c that c did not need. It returns the growth of the total since
// the previous commit.
func (m *resendMeter) committed(c *chain.Commit) (bytes int64) {
	needed := make(map[pack.ID]bool, len(c.Packs))
	for _, ref := range c.Packs {
		needed[ref.ID] = true
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	m.sent = slices.DeleteFunc(m.sent, func(p sentPack) bool {
		if p.epochEnd > c.End {
			return false
		}
		if !needed[p.id] {
			m.total.Add(p.linkBytes)
		}
		delete(needed, p.id)
		return true
	})

	total := m.total.Load()
	bytes, m.reported = total-m.reported, total
	return bytes
}
