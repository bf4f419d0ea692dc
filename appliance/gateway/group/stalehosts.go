package group

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/backoff"
)

const (
	hostListPatience = time.Second      // how long a handover or a stop waits for a slow node
	firstTermWait    = 25 * time.Second // how long a login waits for the cluster's first answer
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

// inheritHosts takes over the stale hosts of the previous gateway. The hosts that were attached
// there become stale too, unless this gateway continues with its last write.
func (g *Group) inheritHosts(encoded []byte) error {
	s, _ := decodeSettings(encoded) // adoptSettings reports an error
	history := access.Restored
	switch {
	case !g.Record.Get().Arrival.Restored:
		history = access.Own
	case s.LastWrite != 0 && s.LastWrite == g.Path.Ledger().Committed.End:
		history = access.Continued
	}

	volumes := make(map[string]ident.UUID)
	for _, v := range g.Path.Volumes() {
		volumes[v.Name()] = v.ID().UUID
	}
	return g.Shared.Access.InheritHosts(volumes, s.Hosts, history)
}

// AnnounceLastWrite reports to the nodes that the newest point has every acknowledged write, so
// that the attached hosts keep their names at the group's next gateway. The writes must be held and
// committed, and RetractLastWrite must precede their release. If the report does not arrive, those
// hosts only have to be attached again.
func (g *Group) AnnounceLastWrite(ctx context.Context) {
	if len(g.Hosts()) > 0 {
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

// staleHostsHealth reports the stale hosts that are trying to reconnect.
func (g *Group) staleHostsHealth() api.Health {
	var hosts, commands []string
	for _, protocol := range []access.Protocol{access.ISCSI, access.NBD} {
		var volumes []string
		for _, v := range g.Path.Volumes() {
			refused := g.Shared.Access.RefusedHosts(v.Name(), protocol)
			for _, host := range refused {
				hosts = append(hosts, host+" at volume "+v.Name())
			}
			if len(refused) > 0 {
				volumes = append(volumes, v.Name())
			}
		}

		if len(volumes) > 0 {
			commands = append(commands, access.ReplaceCommand(protocol, volumes...))
		}
	}

	if len(hosts) == 0 {
		return api.Health{State: api.HealthOK}
	}
	return api.Health{
		State:  api.HealthDegraded,
		Reason: "these hosts are refused, because they may have cached content that was replaced: " + strings.Join(hosts, "; "),
		Action: api.Step("to print the steps that attach them again, run", commands...),
	}
}

// AwaitFirstTerm refuses the hosts of an empty, configured volume until the cluster has accepted its
// group. A gateway that has lost its data directory creates such a volume again, and only the
// cluster knows that hosts may have the earlier one mounted. The error is an access.Refusal.
func (g *Group) AwaitFirstTerm(ctx context.Context, v *intercept.Volume) error {
	isNew := func() bool { return g.lastTerm() == 0 && g.Record.Get().Act == ActNone }
	hasCluster := g.Shipper != nil && g.Proc.Role == api.RoleGateway
	if !hasCluster || !isNew() || !g.Shared.Configured(v.Name()) || v.Image() != "" || v.DataFrom(0, v.Size()) < v.Size() {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, firstTermWait)
	defer cancel()

	for isNew() {
		givesUp := g.Diverged.Get() != nil || g.Proc.Phase() == api.HealthStopping
		if givesUp || backoff.Sleep(ctx, daemon.StartPoll) != nil {
			text := "volume " + v.Name() + " is new and empty, and stays closed until the cluster has confirmed " +
				"that it does not replace an earlier one; to see what it waits for, run on the gateway"
			return &access.Refusal{Busy: true, Text: api.Step(text, "weir status")}
		}
	}
	return nil
}

// outsideHostList returns the path of the copy of the host lists that outlives the data directory,
// or "" if the daemon has no cache directory. systemd sets the variable.
func outsideHostList(data string) string {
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

// markStaleIfForced makes all hosts stale if an operator has forced this gateway of a pair to serve
// a copy that lacks writes.
func (g *Shared) markStaleIfForced(table *access.Table) error {
	marker := filepath.Join(g.Proc.Config.Data, daemon.PairDir, pair.LostWritesFile)
	if forced, err := daemon.Exists(marker); err != nil || !forced {
		return err
	}
	if err := table.MarkAllStale(); err != nil {
		return err
	}
	return g.Proc.Files.Remove(marker)
}
