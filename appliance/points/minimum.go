package points

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/rpc"
)

// MinimumRetention implements admin.Locks.
func (s *Policies) MinimumRetention(ctx context.Context) (api.MinimumRetention, error) {
	c, err := s.cluster.Up()
	if err != nil {
		return api.MinimumRetention{}, err
	}
	st, err := c.Refresh(ctx)
	return api.MinimumRetention{Days: st.GetMinimumDays()}, err
}

// SetMinimumRetention implements admin.Locks.
func (s *Policies) SetMinimumRetention(ctx context.Context, in api.MinimumRetentionSet) (out api.MinimumRetention, err error) {
	if _, err := s.cluster.Up(); err != nil {
		return out, err
	}
	if s.cluster.LocalNode == nil {
		return out, api.Advise(fmt.Errorf("%w: a gateway cannot change the minimum retention", api.ErrForbidden), "run the command on a provider node")
	}

	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()

	client, err := raftstore.DialAs(s.cluster.LocalNode)
	if err != nil {
		return out, err
	}
	defer client.Close()

	_, err = rpc.NewPointsClient(client).SetMinimumRetention(ctx, &rpc.SetMinimumRetentionRequest{Days: in.Days, Shorten: in.Shorten})
	switch {
	case errors.Is(err, rpc.ErrInUse):
		return out, api.WithAdvice(apierr.FromCluster(err),
			api.Step("root on a provider node can shorten it", fmt.Sprintf("weir cluster retention %d --shorten", in.Days)))
	case err != nil:
		return out, apierr.FromCluster(err)
	}

	_, _ = s.cluster.Refresh(ctx) // after a failure, the status shows the change with the next poll
	return api.MinimumRetention{Days: in.Days}, nil
}

// minimumWatch lets every daemon report a change of the minimum retention.
type minimumWatch struct {
	days    uint32
	applied uint64 // the log index at which days was seen, because a node that lags reports an earlier value
}

func (w *minimumWatch) look(st *rpc.StatusReply, event func(level, kind, text string)) {
	if st.GetAppliedIndex() <= w.applied {
		return
	}
	switch now := (api.MinimumRetention{Days: st.GetMinimumDays()}); {
	case now.Days < w.days:
		event("warning", "lock.shortened", fmt.Sprintf("the %d-day minimum retention was shortened: %s", w.days, now.Text()))
	case now.Days > w.days && w.applied > 0:
		event("info", "lock.set", now.Text())
	}
	*w = minimumWatch{st.GetMinimumDays(), st.GetAppliedIndex()}
}

// clockErrorMax is the error of a gateway's clock from which a node reports it.
const clockErrorMax = time.Hour

// clockWatch holds the gateways whose wrong clock has been reported. Moving the clock is a common
// way to make backups expire.
type clockWatch map[string]bool

func (w clockWatch) look(ahead map[string]time.Duration, event func(level, kind, text string)) {
	for gateway, by := range ahead {
		wrong := by.Abs() >= clockErrorMax
		if wrong && !w[gateway] {
			event("warning", "gateway.clock", fmt.Sprintf("the clock of gateway %s differs from the cluster's by %.0f hours; "+
				"its recovery points get the cluster's time, and no locked point expires early", gateway, by.Abs().Hours()))
		}
		w[gateway] = wrong
	}
}
