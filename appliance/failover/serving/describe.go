package serving

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failover/serveorder"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/target/shell"
)

// describe returns the progress of a group that is being opened, or else how hosts attach its
// volumes.
func (a *Agent) describe(ctx context.Context, entry *group.Entry) (reply serveorder.Reply, _ error) {
	state := entry.Current()
	status, _ := entry.Describe()
	g := state.Group
	switch {
	case state.Err != nil:
		return reply, errors.New(state.Err.Error()) // it is final, whatever its kind
	case g == nil:
		return serveorder.Reply{Progress: cmp.Or(status.Health.Progress, &api.Progress{What: status.Health.Reason})}, nil
	case g.Diverged.Get() != nil:
		return reply, api.Advise(fmt.Errorf("its group %s is read-only", g.Name), "%s",
			api.Step("to see why, run on "+a.Proc.CertName, "weir events"))
	case entry.Record.Get().Arrival.Restored:
		return serveorder.Reply{Progress: &api.Progress{What: "loading the access rules from the nodes"}}, nil
	}

	g.Settings.RefreshMode()
	served := &api.Served{Group: g.Name}
	warn := func(text, command string) {
		served.Warnings = append(served.Warnings, api.Step(text, command))
	}

	there := ", run on " + a.Proc.CertName
	at := targetname.ForHosts(a.Proc.Addresses(), "")
	for _, v := range g.Path.Volumes() {
		access, err := a.Frontends.Access(ctx, v.Name())
		if err != nil {
			return reply, err
		}
		if text, action := api.Exposure(v.Name(), access, at); text != "" {
			warn("Note that "+text+". To restrict it"+there, action)
		}

		if access.LocalOnly {
			warn("Volume "+v.Name()+" has no access rules here, so other computers are refused. To set them"+there,
				"weir volume access set "+shell.Word(v.Name())+" --host ADDRESS")
		} else if len(access.Initiators) > 0 || (len(access.Hosts) > 0 && !access.AnyAddress()) {
			warn("Volume "+v.Name()+" admits only the hosts that it admitted at home. To see them"+there,
				"weir volume access show "+shell.Word(v.Name()))
		}

		served.Volumes = append(served.Volumes, api.ServedVolume{
			Name:      v.Name(),
			ID:        v.ID().String(),
			BlockSize: v.BlockSize(),
			Attach:    g.URIs(at, v),
			Access:    abridged(access),
		})
	}

	if entry.Record.Get().Act == group.ActOverwrite {
		warn("The next recovery point follows when the gateway has read the disks once. To see the progress"+there,
			"weir group list")
		if status.Mode.Mode == api.ModeSync {
			served.Warnings = append(served.Warnings,
				"Until then, mode sync is degraded: flushes are acknowledged before the provider has their data.")
		}
	}

	return serveorder.Reply{Served: served}, nil
}

// abridged keeps of the rules what the instructions for hosts need, because Raft stores the reply.
func abridged(a api.Access) api.Access {
	a.Hosts = a.Hosts[:min(len(a.Hosts), 1)]
	a.Initiators = a.Initiators[:min(len(a.Initiators), 2)] // the instructions name an initiator if it is the only one
	a.Users = a.Users[:min(len(a.Users), 1)]
	a.TLS = a.TLS[:min(len(a.TLS), 1)]
	return a
}
