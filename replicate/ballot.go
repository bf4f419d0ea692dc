package replicate

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

// confirmTimeout bounds the vote in ConfirmFence.
const confirmTimeout = 5 * time.Second

// ballot returns the ballot of the primary of a pair, or nil for a single gateway.
func (r *Remote) ballot() *rpc.Ballot {
	if r.Ballot == nil {
		return nil
	}
	return r.Ballot()
}

// ConfirmFence returns rpc.ErrOutvoted if err is rpc.ErrStaleTerm and the gateway's partner has
// taken over. Otherwise it returns err. Such a gateway is about to exit, and must not fence the
// group meanwhile, because its hosts would get I/O errors.
func (r *Remote) ConfirmFence(ctx context.Context, gateway string, err error) error {
	held := r.ballot()
	if held == nil || !errors.Is(err, rpc.ErrStaleTerm) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	reply, failed := rpc.NewWitnessClient(r.client).Vote(ctx, &rpc.VoteRequest{Gateway: gateway, Ballot: held})
	if failed != nil || bytes.Equal(reply.GetLatest().GetCopy(), held.GetCopy()) {
		return err
	}
	return fmt.Errorf("%w: the pair is at generation %d", rpc.ErrOutvoted, reply.GetLatest().GetGeneration())
}
