package group

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

const (
	hostListPatience = time.Second      // how long a handover or a stop waits for a slow node
	firstTermWait    = 25 * time.Second // how long a login waits for the cluster to accept a new group
	startWait        = 5 * time.Second  // how long after its start a group keeps logins waiting for the cluster
	loginPoll        = 20 * time.Millisecond
)

// hostLists returns the lists of the group's volumes by name, or nil if they are all empty.
func (g *Group) hostLists() (lists map[string]access.HostList) {
	for _, v := range g.Path.Volumes() {
		if list, found := g.Shared.Access.HostList(v.ID().UUID, v.Name()); found {
			if lists == nil {
				lists = make(map[string]access.HostList)
			}
			lists[v.Name()] = list
		}
	}
	return lists
}

// inheritHosts takes over the hosts of the previous gateway. encoded is empty if the nodes do not
// have its settings.
func (g *Group) inheritHosts(encoded []byte) error {
	s, _ := decodeSettings(encoded) // adoptSettings reports an error
	arrival := g.Record.Get().Arrival
	from := access.Predecessor{
		Name:     s.Gateway,
		History:  access.Restored,
		Complete: s.LastWrite != 0,
		Returns:  !arrival.First,
	}

	switch {
	case !arrival.Restored:
		from.History = access.Own
	case from.Complete && s.LastWrite == g.Path.Ledger().Committed.End:
		from.History = access.Continued
	}

	volumes := make(map[string]ident.UUID)
	for _, v := range g.Path.Volumes() {
		volumes[v.Name()] = v.ID().UUID
	}
	return g.Shared.Access.InheritHosts(volumes, s.Hosts, from)
}

// AnnounceLastWrite reports to the nodes that the newest point has every acknowledged write, and
// that the lists of hosts are complete, so that the hosts keep their names at the group's next
// gateway. The writes must be held and committed, and RetractLastWrite must precede their release.
// If the report does not arrive, the hosts only have to be attached again.
func (g *Group) AnnounceLastWrite(ctx context.Context) {
	if g.Protector() == nil {
		g.lastWrite.Store(uint64(g.Path.Ledger().Committed.End))
	}
	g.sendHostLists(ctx)
}

// RetractLastWrite undoes AnnounceLastWrite.
func (g *Group) RetractLastWrite() { g.lastWrite.Store(0) }

// sendHostLists does not wait for the periodic sending, which a gateway that stops or gives up the
// group would miss. The next gateway would then refuse the hosts that have just logged out.
func (g *Group) sendHostLists(ctx context.Context) {
	if g.Shared.Access.HostChanges() == 0 && g.lastWrite.Load() == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, hostListPatience)
	defer cancel()
	g.AccessSender.Sync(ctx)
}

func (g *Group) volumeNames() (names []string) {
	for _, v := range g.Path.Volumes() {
		names = append(names, v.Name())
	}
	return names
}

// staleHostsHealth reports the stale hosts that are trying to reconnect.
func (g *Group) staleHostsHealth() api.Health {
	hosts, advice := g.Shared.Access.RefusedHosts(g.volumeNames())
	if len(hosts) == 0 {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{
		State:  api.HealthDegraded,
		Reason: "these hosts are refused, because they may have cached content that was replaced: " + strings.Join(hosts, "; "),
		Action: advice,
	}
}

// AwaitCluster delays a login until the cluster has said whether the volume is current. The error is
// an access.Refusal.
func (g *Group) AwaitCluster(ctx context.Context, v *intercept.Volume) error {
	if g.Shipper == nil {
		return nil
	}

	// A gateway must serve its hosts during an outage, so it gives up soon.
	if !g.isNew() {
		g.awaitLogin(ctx, time.Until(g.Shipper.Since().Add(startWait)), func() bool {
			return g.Shipper.Status().State == replicate.Following && !g.Record.Get().Arrival.Due
		})
		return nil
	}

	if g.mayReplace(v) && !g.awaitLogin(ctx, firstTermWait, func() bool { return !g.isNew() }) {
		text := "volume " + v.Name() + " is new and empty, and stays closed until the cluster has confirmed " +
			"that it does not replace an earlier one; to see what it waits for, run on the gateway"
		return &access.Refusal{Busy: true, Text: api.Step(text, "weir status")}
	}
	return nil
}

// awaitLogin reports whether the condition has become true before the patience ended, the group
// became read-only, or the gateway began to stop.
func (g *Group) awaitLogin(ctx context.Context, patience time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	for !condition() {
		givesUp := g.Diverged.Get() != nil || g.Proc.Phase() == api.HealthStopping
		if givesUp || backoff.Sleep(ctx, loginPoll) != nil {
			return false
		}
	}
	return true
}

// isNew reports whether the cluster has never accepted the group.
func (g *Group) isNew() bool { return g.lastTerm() == 0 && g.Record.Get().Act == ActNone }

// mayReplace reports whether a volume of a new group is empty and configured. A gateway that has
// lost its data directory, or replaces another one, creates such a volume while hosts may still
// have the earlier one mounted.
func (g *Group) mayReplace(v *intercept.Volume) bool {
	isEmpty := v.Image() == "" && v.DataFrom(0, v.Size()) == v.Size()
	return g.Proc.Role == api.RoleGateway && g.Shared.Configured(v.Name()) && isEmpty
}

// refuseHostsOfLostGateway must precede the first term of a new group. The cluster accepts a
// replacement that has another name, and does not reveal the volumes of other gateways. So this
// gateway can vouch for a new volume only while all other gateways are running.
func (g *Group) refuseHostsOfLostGateway() error {
	var names []string
	for _, v := range g.Path.Volumes() {
		if g.mayReplace(v) {
			names = append(names, v.Name())
		}
	}
	if len(names) == 0 {
		return nil
	}

	st, err := g.Cluster.Refresh(context.Background())
	mayBeLost := func(other *rpc.GroupStatus) bool {
		isOwn := bytes.Equal(other.GetGateway(), g.Shared.GatewayID[:])
		contact := api.GatewayContact{
			State:          other.GetContact().GetState(),
			UnheardSeconds: float64(other.GetContact().GetAgeMs()) / 1000,
		}
		return !isOwn && other.GetHead() != nil && !contact.Current()
	}
	if err == nil && !slices.ContainsFunc(st.GetGroups(), mayBeLost) {
		return nil
	}
	return g.Shared.Access.CloseNames(access.OtherComputers, names...)
}

// overwritesUnknownHistory reports whether the decision keeps a data directory that lacks a part of
// the group's history, such as an older copy. It then lacks the hosts of that time too.
func (f Record) overwritesUnknownHistory() bool {
	if f.Act != ActOverwrite || f.ReadOnly == nil {
		return false
	}
	reason := f.ReadOnly.err()
	return errors.Is(reason, rpc.ErrHistory) || errors.Is(reason, rpc.ErrFork) || errors.Is(reason, rpc.ErrOtherGroup)
}

// witnessOfHosts returns access.Table.Witness, or "" if the daemon has no cache directory. systemd
// sets the variable.
func witnessOfHosts(data string) string {
	dir := os.Getenv("CACHE_DIRECTORY")
	if dir == "" {
		cache, err := os.UserCacheDir()
		if err != nil {
			return ""
		}
		dir = filepath.Join(cache, "weir")
	}

	data, err := filepath.Abs(data)
	if err != nil {
		return ""
	}
	sum := sha256.Sum256([]byte(data))
	return filepath.Join(dir, "hosts", fmt.Sprintf("%x.json", sum[:16]))
}

// CloseNamesIfForced refuses all earlier hosts if an operator has forced this gateway of a pair to
// serve a copy that may lack writes. It must precede each login, because the gateway may be running
// then.
func (g *Shared) CloseNamesIfForced() error {
	g.forcing.Lock()
	defer g.forcing.Unlock()

	marker := filepath.Join(g.Proc.Config.Data, daemon.PairDir, pair.LostWritesFile)
	if forced, err := daemon.Exists(marker); err != nil || !forced {
		return err
	}

	var names []string
	for _, v := range g.Access.Volumes() { // no other computer can attach a volume without rules
		names = append(names, v.Name)
	}
	if err := g.Access.CloseNames(access.AnyComputer, names...); err != nil {
		return err
	}
	return g.Proc.Files.Remove(marker)
}
