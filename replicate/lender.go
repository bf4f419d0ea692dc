package replicate

import (
	"context"
	"encoding/binary"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/lend"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
)

// Lender is a Provider that tells what it stores already, so that it need not be sent. Safe for concurrent use.
type Lender interface {
	// Find sets locations[i] to where a block of 4 KiB with leaves[i] is stored, or to the zero Location. loan is what PutBorrowed
	// needs; one without a challenge says that nothing is lent to the group. At most lend.LeavesMax leaves.
	Find(ctx context.Context, group ident.GroupID, term uint64, leaves []leaf.Leaf, locations []pack.Location) (loan Loan, err error)

	// PutBorrowed is PutPack of a pack that borrows; rpc.ErrMissing when that can not be had any more.
	PutBorrowed(ctx context.Context, group ident.GroupID, term uint64, loan Loan, p pack.Pack) error
}

// Loan is under which conditions content is lent for a session.
type Loan struct {
	Cluster   ident.ClusterID
	Challenge []byte // lend.ChallengeBytes
}

var _ Lender = (*Remote)(nil)

// Find implements Lender. The cluster of the loan is left to the caller, who knows it.
func (r *Remote) Find(ctx context.Context, group ident.GroupID, term uint64, leaves []leaf.Leaf, locations []pack.Location) (Loan, error) {
	q := &rpc.FindRequest{Group: group.UUID[:], Term: term, Leaves: make([]byte, 0, 8*len(leaves))}
	for _, l := range leaves {
		q.Leaves = binary.LittleEndian.AppendUint64(q.Leaves, uint64(l))
	}
	reply, err := rpc.NewLendingClient(r.client).Find(ctx, q)
	if err != nil {
		return Loan{}, fmt.Errorf("asking for %d blocks: %w", len(leaves), rpc.FromStatus(err))
	}
	if !reply.GetLends() {
		return Loan{}, nil
	}
	if n := len(reply.GetChallenge()); n != lend.ChallengeBytes {
		return Loan{}, fmt.Errorf("%w: challenge of %d bytes", lend.ErrBad, n)
	}
	return Loan{Challenge: reply.GetChallenge()}, lend.Found(reply.GetRuns(), locations)
}

// PutBorrowed implements Lender.
func (r *Remote) PutBorrowed(ctx context.Context, group ident.GroupID, term uint64, loan Loan, p pack.Pack) error {
	proof := lend.Proof(loan.Cluster, group, loan.Challenge)
	literals, parts := lend.Split(p, proof)
	_, err := rpc.NewLendingClient(r.client).PutBorrowed(ctx, &rpc.PutBorrowedRequest{
		Group: group.UUID[:], Term: term, Id: p.ID[:], Size: p.Size, Challenge: loan.Challenge, Proof: proof.Sum(nil),
		Literals: literals, Parts: parts,
	})
	return rpc.FromStatus(err)
}
