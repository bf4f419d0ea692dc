package web

import (
	"cmp"
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) MachineStatus(name string) (api.MachineStatus, error) {
	for _, m := range f.machines.Items {
		if m.Name == name || m.GroupID == name {
			return m, nil
		}
	}
	return api.MachineStatus{}, api.ErrNotFound
}

func (f *fake) SiteReport() (api.SiteReport, error) {
	r := api.SiteReport{
		Made:    time.Now(),
		Summary: "Everything is protected.",
		Hosts:   f.machines.Hosts,
		Storage: []api.ReportStorage{{
			Host: "p1",
			Space: api.Space{
				Path:        "/srv/standby",
				FreeBytes:   1 << 30,
				SizeBytes:   1 << 40,
				FullSeconds: 12 * day.Seconds(),
			},
		}},
	}

	for _, m := range f.machines.Items {
		r.Machines = append(r.Machines, api.ReportMachine{
			Name:        m.Name,
			State:       m.State,
			Loss:        m.Recovery.Loss,
			LastDrill:   m.LastDrill,
			StoredBytes: 3 << 30,
		})
	}

	return r, nil
}

func (f *fake) Defaults(context.Context) (api.Defaults, error) {
	return api.Defaults{Retention: api.Retention{Last: 10}, StandbyDirectory: "/srv/standby", StandbyNode: "p2"}, nil
}

func (f *fake) PreviewDefaults(_ context.Context, in api.DefaultsSet) (api.Defaults, error) {
	return api.Defaults{
		Retention:        *in.Retention,
		StandbyDirectory: *cmp.Or(in.StandbyDirectory, new(string)),
		Drops:            12,
	}, nil
}

func (f *fake) PreviewRetirement(_ context.Context, machine string, in api.MachineRetire) (api.Retirement, error) {
	days := uint32(api.RetiredDays)
	return api.Retirement{
		Machine:  "web0",
		GroupID:  machine,
		KeepDays: *cmp.Or(in.KeepDays, &days),
		FreeAt:   time.Unix(1700000000, 0),
	}, nil
}
