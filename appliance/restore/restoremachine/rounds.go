package restoremachine

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/target/backoff"
)

// rounds are the rounds that copy one machine.
type rounds interface {
	// request asks the protector for a round, and waits until one is sealed.
	request(ctx context.Context) error
	// last returns the latest sealed round, which may be nil, and whether further rounds can
	// follow.
	last() (round *api.SealedRound, continues bool)
}

// awaitRound returns the first round whose moment is not before since, or nil if the rounds end
// first.
func awaitRound(ctx context.Context, r rounds, since time.Time, request bool) *api.SealedRound {
	const poll = 250 * time.Millisecond
	const requestsMax = 2 // the first request may be served by a round that began too early to count
	for attempt := 0; ; attempt++ {
		if request && attempt < requestsMax {
			request = r.request(ctx) == nil // if the VM was started meanwhile, the protector tries again by itself
		}
		last, continues := r.last()
		if last != nil && !last.Moment.Before(since) {
			return last
		}
		if !continues || backoff.Sleep(ctx, poll) != nil {
			return nil
		}
	}
}

// groupRounds are the rounds of an open group. They end with the protection, or when the group is
// closed.
type groupRounds struct {
	service *Service
	group   *group.Group
}

func (r groupRounds) request(ctx context.Context) error {
	release, err := r.group.Protector().HoldNewRound(ctx)
	if err == nil {
		release()
	}
	return err
}

func (r groupRounds) last() (round *api.SealedRound, continues bool) {
	p, err := r.service.protections.Protection(r.group.Name)
	open, _ := r.service.groups.Find(r.group.Name)
	return p.Last, err == nil && !p.Ended() && open == r.group
}
