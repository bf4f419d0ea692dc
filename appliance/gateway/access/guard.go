package access

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/recipe"
	"github.com/weirstor/weir/intercept/ident"
)

// guard keeps hosts away from volumes whose content is being replaced.
type guard struct {
	why     string
	volumes []ident.UUID

	needsLogout bool // see GuardAfterLogout
}

// Guard must precede every operation that replaces the content of volumes, which must also call
// MarkStale. It returns the error of CheckNoHosts, after waiting a few seconds for hosts that are
// just detaching. Otherwise it refuses all clients as busy, with the reason why, until release is
// called. release may be called more than once. Recovery points and clones stay accessible.
//
// Guard disconnects nobody, because a host would lose the writes that it has cached.
func (t *Table) Guard(ctx context.Context, why string, volumes ...ident.UUID) (release func(), err error) {
	return t.awaitGuard(ctx, &guard{why: why, volumes: slices.Clone(volumes)})
}

// GuardAfterLogout is like Guard, but a disconnected host prevents it too. It is for a planned move,
// which must not lose the writes that a host has cached during a short outage.
func (t *Table) GuardAfterLogout(ctx context.Context, why string, volumes ...ident.UUID) (release func(), err error) {
	return t.awaitGuard(ctx, &guard{why: why, volumes: slices.Clone(volumes), needsLogout: true})
}

func (t *Table) awaitGuard(ctx context.Context, g *guard) (release func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, t.leave)
	defer cancel()

	for {
		hosts, changed := t.tryGuard(g)
		if len(hosts) == 0 {
			return func() { t.endGuard(g) }, nil
		}
		if !slices.ContainsFunc(hosts, connected) {
			return nil, t.errAttached(hosts)
		}

		select {
		case <-changed:
		case <-ctx.Done():
			return nil, t.errAttached(hosts)
		}
	}
}

func (t *Table) tryGuard(g *guard) (hosts []api.AttachedHost, changed <-chan struct{}) {
	t.mu.Lock()
	defer t.mu.Unlock()
	hosts = slices.DeleteFunc(t.hostsLocked(g.volumes), func(h api.AttachedHost) bool { return !g.needsLogout && !connected(h) })
	if len(hosts) == 0 {
		t.mu.guards = append(t.mu.guards, g)
	}
	return hosts, t.mu.changed
}

func (t *Table) endGuard(g *guard) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.guards = slices.DeleteFunc(t.mu.guards, func(x *guard) bool { return x == g })
}

// busyLocked returns why a volume is guarded or reserved, or "".
func (t *Table) busyLocked(volume ident.UUID) string {
	for _, g := range t.mu.guards {
		if slices.Contains(g.volumes, volume) {
			return g.why
		}
	}
	return t.mu.reserved[volume]
}

// CheckNoHosts returns api.ErrConflict, with the names of the hosts and advice, if any is connected
// to one of the volumes.
func (t *Table) CheckNoHosts(volumes ...ident.UUID) error {
	hosts := slices.DeleteFunc(t.Hosts(volumes...), func(h api.AttachedHost) bool { return !connected(h) })
	if len(hosts) > 0 {
		return t.errAttached(hosts)
	}
	return nil
}

// Hosts lists the hosts that have attached the volumes at this gateway: first the connected ones,
// and then those that never logged out.
func (t *Table) Hosts(volumes ...ident.UUID) []api.AttachedHost {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hostsLocked(volumes)
}

func (t *Table) hostsLocked(volumes []ident.UUID) (hosts []api.AttachedHost) {
	for _, id := range t.sortedSessionsLocked() {
		if p := t.mu.sessions[id]; p.onVolume() && slices.Contains(volumes, p.Volume) {
			hosts = append(hosts, api.AttachedHost{
				Volume:   p.Name,
				Protocol: string(p.Client.Protocol),
				Name:     p.Client.hostName(),
				Remote:   p.Client.Remote,
				Since:    p.Since,
				Session:  strconv.FormatUint(id, 10),
			})
		}
	}

	wasHere := func(x attachment) bool { return !x.inherited() }
	for _, volume := range volumes {
		hosts = append(hosts, t.attachments.disconnected(volume, wasHere)...)
	}

	return hosts
}

func connected(h api.AttachedHost) bool { return h.Session != "" }

func (t *Table) errAttached(hosts []api.AttachedHost) error {
	where := "run at this gateway"
	if t.Gateway != "" {
		where = "run on " + t.Gateway
	}

	var steps, attached, forget []string
	if slices.ContainsFunc(hosts, connected) {
		steps = append(steps, "unmount and detach it there, or shut that host down")
	}

	for _, h := range hosts {
		if connected(h) {
			attached = append(attached, h.Volume)
		} else {
			forget = append(forget, forgetCommand(h.Volume))
		}
	}

	if len(attached) > 0 {
		slices.Sort(attached)
		command := recipe.Command(recipe.Detach, slices.Compact(attached)...)
		steps = append(steps, api.Step("to see the commands that detach it, "+where, command))
	}

	if len(forget) > 0 {
		steps = append(steps, api.Step("a disconnected host may have writes in its cache, so let it reconnect and detach it there. "+
			"To continue without those writes, "+where, slices.Compact(forget)...))
	}

	return api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, api.DescribeHosts(hosts)), "%s", api.Steps(steps...))
}
