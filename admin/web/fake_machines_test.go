package web

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) reach(ctx context.Context) error {
	if !f.hangs {
		return nil
	}
	if _, limited := ctx.Deadline(); !limited {
		panic("the page would wait for an unreachable cluster")
	}
	<-ctx.Done()
	return ctx.Err()
}

func (f *fake) MachineList() (api.MachineList, error) { return f.machines, nil }

func (f *fake) FailbackRuns(context.Context) ([]api.FailbackRun, error) { return f.failbacks, nil }

func (f *fake) PreviewLostFailback(context.Context, api.FailbackScope) (api.FailbackRun, error) {
	return api.FailbackRun{Effects: []string{"Unsent writes are lost."}, Confirmation: "lost/digest"}, nil
}

func (f *fake) DraftPlan(_ context.Context, name string) (api.PlanSet, error) {
	return api.PlanSet{
		Source: "name: " + name + "\nsteps: []\n",
		Plan: &api.RecoveryPlan{
			Networks: map[string]string{"br0.20": "br20"},
			Machines: []api.PlanMachine{{Group: "gw1/web0", Step: 1, Other: true}},
			Others:   &api.PlanOthers{PlanMachine: api.PlanMachine{Step: 1}},
		},
	}, nil
}

func (f *fake) HostVMs(context.Context, string) (api.HostVMs, error) {
	return api.HostVMs{Items: []api.HostVM{{
		Name:       "db",
		UUID:       "u1",
		Selectable: true,
	}, {
		Name:       "mail",
		UUID:       "u2",
		Selectable: true,
	},
		{Name: "old", UUID: "u3", Note: "it is outdated"}}}, nil
}

func (f *fake) ReviewFailover(_ context.Context, in api.PlanFailoverRequest) (out api.PlanReview, _ error) {
	for _, m := range f.machines.Items {
		row := api.ReviewMachine{
			Name:     m.Name,
			GroupID:  m.GroupID,
			Action:   api.ReviewStart,
			Point:    api.Point{Time: time.Unix(1700059400, 0)},
			Networks: []api.ReviewNetwork{{Name: "dmz", Bridge: "br1"}},
		}

		if !selects(in.Selection, m) {
			row.Action = api.ReviewSkip
		} else if m.Away {
			row.Action = api.ReviewKeep
		} else if m.Power == api.PowerOff {
			row.Action = api.ReviewDefine
		}

		out.Machines = append(out.Machines, row)
	}

	return out, nil
}

func (f *fake) PreviewRestore(_ context.Context, machine string, _ api.MachineRestore) (api.MachineRestored, error) {
	return api.MachineRestored{
		Machine: machine,
		Domain:  machine,
		Libvirt: "qemu:///system",
		Time:    time.Unix(1700059400, 0),
		Running: true,
		Undo:    "undo",
		Written: 5 << 20,
		Disks:   []api.RestoredDisk{{Name: "vda", Action: api.RestoreOverwrite, Image: "/images/web.qcow2"}},
	}, nil
}

func (f *fake) PreviewFailback(_ context.Context, scope api.FailbackScope, _ string) (api.FailbackRun, error) {
	return api.FailbackRun{
		FailbackScope: scope,
		Effects:       []string{"VM web0 is powered off."},
		Confirmation:  "7/digest",
	}, nil
}

// withMachines returns a daemon that knows n protected VMs of gateway gw1. At a node, they are in
// the plan shop.
func withMachines(role api.Role, n int) *fake {
	f := &fake{status: manyGroups(n)}
	f.status.Role = role

	f.status.Situation = &api.Situation{
		Stage: api.SiteProtected,
		Level: "info",
		Text:  fmt.Sprint(n, " machines are protected."),
	}

	f.machines.Hosts = []api.MachineHost{{Gateway: "gw1", Hostname: "kvm1", Page: "https://gw1.example:8480/"}}

	home := api.MachinePlace{Gateway: "gw1", Host: "kvm1"}
	for i := range n {
		g := &f.status.Groups[i]
		g.Name = fmt.Sprint("web", i)
		f.status.Volumes[i].Group = g.Name

		m := api.MachineStatus{
			Name:      g.Name,
			Kind:      api.SourceVM,
			Group:     "gw1/" + g.Name,
			GroupID:   g.ID,
			State:     api.MachineProtected,
			Home:      home,
			Live:      home,
			Recovery:  g.Recovery,
			LastRound: f.status.Now,
			Compared:  f.status.Now,
		}

		m.Recovery.Loss.Seconds = 12
		if role == api.RoleProvider {
			m.Plan, m.LastDrill, m.Drilled = "shop", api.ResultPassed, f.status.Now
		} else {
			g.Protection = &api.Protection{Machine: g.Name, State: api.ProtectionActive, Point: &g.Committed}
		}

		f.machines.Items = append(f.machines.Items, m)
	}

	return f
}
