package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// outagePatience is how long a page waits for its data while the cluster is unreachable. It
// suffices for the daemon's own state.
const outagePatience = 500 * time.Millisecond

// limitDuringOutage keeps a page from waiting for an unreachable cluster. Fragments are exempt,
// because they may do slow local work.
func (v *visit) limitDuringOutage(ctx context.Context) (context.Context, context.CancelFunc) {
	if v.status.Outage.Unreached() && !v.page.fragment {
		return context.WithTimeout(ctx, outagePatience)
	}
	return ctx, func() {}
}

// explainOutage replaces a server error by the outage that has caused it.
func (v *visit) explainOutage(err error) error {
	if err == nil || !v.status.Outage.Unreached() || errors.Is(err, api.ErrUnsupported) || api.ProblemOf(err).Status < http.StatusInternalServerError {
		return err
	}
	return outageError(v.status.Outage)
}

func outageError(o *api.Outage) error {
	return api.Advise(fmt.Errorf("%w: %s", api.ErrUnavailable, o.Text()), "%s", o.Action())
}
