package admin

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Overview describes the system without waiting for anything: no method takes a lock of the write path or asks
// another machine.
type Overview interface {
	// Health is ok or degraded exactly while all frontends of the role are open.
	Health() api.Health
	// Status may be some hundred milliseconds old in what it says of other machines.
	Status() api.Status
	// Counters is the part of Status that the pages note each second, whoever looks: the time, the cluster's nodes, and ID and counters of
	// each group and volume, latencies without quantiles and histograms.
	Counters() api.Status
	// Sessions lists the connections of hosts.
	Sessions() []api.Session
}

func overviewRoutes(b Overview) []*route {
	return []*route{
		answering(calls.GetStatus, func(_ context.Context, _ calls.None) (api.Status, error) {
			return b.Status(), nil
		}),
		answering(calls.ListSessions, func(_ context.Context, in calls.Page) (api.SessionList, error) {
			all := b.Sessions()
			number := func(x api.Session) uint64 {
				n, _ := strconv.ParseUint(x.ID, 10, 64) // what is none comes first
				return n
			}
			slices.SortFunc(all, func(a, b api.Session) int { return cmp.Compare(number(a), number(b)) })
			items, next, err := cutByNumber(in, all, number)
			return api.SessionList{Items: items, Next: next}, err
		}),
	}
}
