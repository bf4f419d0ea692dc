package replicate

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// queryCounter is a store that offers deduplication, counts the queries, and finds nothing.
type queryCounter struct {
	*store
	queries atomic.Int64
}

func (c *queryCounter) Find(context.Context, ident.GroupID, uint64, []leaf.Leaf, []pack.Location) (DedupChallenge, error) {
	c.queries.Add(1)
	return DedupChallenge{Challenge: make([]byte, blockref.ChallengeBytes)}, nil
}

func (c *queryCounter) PutBorrowed(context.Context, ident.GroupID, uint64, DedupChallenge, pack.Pack) error {
	return rpc.ErrMissing
}

// Every epoch of a copy asks for duplicates, however many queries have missed. No epoch of a
// database does.
func TestWhichEpochsAskForDuplicates(t *testing.T) {
	const size, epochBytes, epochs = 8 << 20, 1280 << 10, 4
	for name, c := range map[string]struct {
		writeBytes int
		database   bool
	}{
		"a copy in long writes":  {256 << 10, false},
		"a copy in short writes": {64 << 10, false},
		"pages of 8 KiB":         {8 << 10, true},
		"pages of 16 KiB":        {16 << 10, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			counter := &queryCounter{store: r.store}
			r.slow = counter
			v := r.volume("v", size)
			r.start()

			content := rand.NewChaCha8([32]byte{byte(testenv.Seed(t))})
			p, writes := make([]byte, c.writeBytes), epochBytes/c.writeBytes
			for epoch := range epochs {
				places := rand.New(content).Perm(size / len(p))
				for i := range writes {
					at := epoch*writes + i
					if c.database {
						at = places[i]
					}
					_, _ = content.Read(p) // never fails
					if err := v.WriteAt(p, int64(at*len(p)), false); err != nil {
						t.Fatal(err)
					}
				}

				r.commit()
				if n := counter.queries.Swap(0); (n == 0) != c.database {
					t.Errorf("epoch %d made %d queries", epoch, n)
				}
			}
			r.same(v)
		})
	}
}
