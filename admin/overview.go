package admin

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Overview describes the system without blocking: no method takes a lock of the write path or makes
// a network call.
type Overview interface {
	// Health is ok or degraded if and only if all frontends of the role are open.
	Health() api.Health
	// Status may report data about other machines that is a few hundred milliseconds old.
	Status() api.Status
	// Counters returns the part of Status that the pages sample every second: the time, the
	// cluster's nodes, and the ID and counters of each group and volume. Its latencies have no
	// quantiles or histograms.
	Counters() api.Status
}

func overviewRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.GetStatus, func(_ context.Context, _ calls.None) (api.Status, error) {
			return b.Overview.Status(), nil
		}),
		jsonRoute(calls.ListSessions, func(_ context.Context, in calls.Page) (api.SessionList, error) {
			all := b.Access.Sessions()
			number := func(x api.Session) uint64 {
				n, _ := strconv.ParseUint(x.ID, 10, 64) // an ID that is not a number sorts first
				return n
			}
			slices.SortFunc(all, func(a, b api.Session) int { return cmp.Compare(number(a), number(b)) })
			items, next, err := paginateByNumber(in, all, number)
			return api.SessionList{Items: items, Next: next}, err
		}),
	}
}
