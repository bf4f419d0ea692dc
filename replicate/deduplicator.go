package replicate

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Deduplicator is implemented by a Provider that supports deduplication: it reports blocks that it
// already stores, so that they need not be sent. It is safe for concurrent use.
type Deduplicator interface {
	// Find sets locations[i] to the location of a stored 4 KiB block whose hash is leaves[i], or to
	// the zero Location. It accepts at most blockref.LeavesMax leaves. Pass loan to PutBorrowed. A
	// loan without a challenge means that deduplication is off for the group.
	Find(ctx context.Context, group ident.GroupID, term uint64, leaves []leaf.Leaf, locations []pack.Location) (loan DedupChallenge, err error)

	// PutBorrowed is like PutPack for a pack that references stored blocks. It returns
	// rpc.ErrMissing if those blocks are no longer available.
	PutBorrowed(ctx context.Context, group ident.GroupID, term uint64, loan DedupChallenge, p pack.Pack) error
}

// DedupChallenge holds the values that a session needs to prove that it has the content of the
// blocks it references.
type DedupChallenge struct {
	Cluster   ident.ClusterID
	Challenge []byte // blockref.ChallengeBytes
	Seeded    bool   // the cluster has seeds
}

var _ Deduplicator = (*Remote)(nil)

// Find implements Deduplicator. It leaves DedupChallenge.Cluster for the caller to fill in.
func (r *Remote) Find(ctx context.Context, group ident.GroupID, term uint64, leaves []leaf.Leaf, locations []pack.Location) (DedupChallenge, error) {
	return r.find(ctx, &rpc.FindRequest{Group: group.UUID[:], Term: term}, leaves, locations)
}

// BlockQuery gives the positions of the leaves in a query. The provider looks at those positions in
// its seeds, or in a point of the group.
type BlockQuery struct {
	volume ident.VolumeID
	scheme leaf.Scheme
	blocks []int64 // ascending
	point  uint64  // its number, or 0
}

// BlockFinder is implemented by a Deduplicator that can use the positions of leaves.
type BlockFinder interface {
	FindAt(ctx context.Context, group ident.GroupID, term uint64, at BlockQuery, leaves []leaf.Leaf, locations []pack.Location) (DedupChallenge, error)
}

// FindAt implements BlockFinder.
func (r *Remote) FindAt(ctx context.Context, group ident.GroupID, term uint64, at BlockQuery, leaves []leaf.Leaf, locations []pack.Location) (DedupChallenge, error) {
	q := &rpc.FindRequest{Group: group.UUID[:], Term: term, Point: at.point, Volume: at.volume.UUID[:], Scheme: rpc.FromScheme(at.scheme)}
	var previous int64
	for _, b := range at.blocks {
		q.Steps, previous = append(q.Steps, uint64(b-previous)), b
	}
	return r.find(ctx, q, leaves, locations)
}

func (r *Remote) find(ctx context.Context, q *rpc.FindRequest, leaves []leaf.Leaf, locations []pack.Location) (DedupChallenge, error) {
	q.Leaves = make([]byte, 0, 8*len(leaves))
	for _, l := range leaves {
		q.Leaves = binary.LittleEndian.AppendUint64(q.Leaves, uint64(l))
	}

	reply, err := rpc.NewLendingClient(r.client).Find(ctx, q)
	if err != nil {
		return DedupChallenge{}, fmt.Errorf("asking for %d blocks: %w", len(leaves), rpc.FromStatus(err))
	}
	if !reply.GetLends() {
		return DedupChallenge{}, nil
	}
	if n := len(reply.GetChallenge()); n != blockref.ChallengeBytes {
		return DedupChallenge{}, fmt.Errorf("%w: challenge of %d bytes", blockref.ErrBad, n)
	}
	return DedupChallenge{Challenge: reply.GetChallenge(), Seeded: reply.GetSeeded()}, blockref.Found(reply.GetRuns(), locations)
}

// PutBorrowed implements Deduplicator.
func (r *Remote) PutBorrowed(ctx context.Context, group ident.GroupID, term uint64, loan DedupChallenge, p pack.Pack) error {
	proof := blockref.Proof(loan.Cluster, group, loan.Challenge)
	literals, parts := blockref.Split(p, proof)
	_, err := rpc.NewLendingClient(r.client).PutBorrowed(ctx, &rpc.PutBorrowedRequest{
		Group:     group.UUID[:],
		Term:      term,
		Id:        p.ID[:],
		Size:      p.Size,
		Challenge: loan.Challenge,
		Proof:     proof.Sum(nil),
		Literals:  literals,
		Parts:     parts,
	})
	return rpc.FromStatus(err)
}
