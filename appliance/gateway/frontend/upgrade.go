package frontend

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// convertedName is the file that says that a node's access rules have been converted. It is outside
// their directory, so that the loss of the rules opens no clone.
const convertedName = "closes-clones"

// upgradeVolumeRules converts a gateway's access rules, if release 0.8.0 or an earlier one was the
// last to run. The rules are stored before the note that they are converted, so the next start
// repeats an interrupted conversion.
func (s *Servers) upgradeVolumeRules(of *group.Shared, p ports) {
	if of.File.Get().ClosesVolumes {
		return
	}

	reach := p.reach()
	if s.proc.ServiceAddress.IsValid() { // the primary of a pair listens there too
		reach = access.ReachNetwork
	}

	open := s.volumesOf(slices.DeleteFunc(slices.Clone(s.groups.All()), wasClosed))
	maps.DeleteFunc(open, func(id ident.UUID, _ string) bool { return of.IsNew(id) })

	if err := of.Access.RecordReach(open, reach); err != nil {
		s.warnNotConverted(err)
		return
	}
	if err := of.File.Change(func(f *group.GatewayFile) { f.ClosesVolumes = true }); err != nil {
		s.warnNotConverted(err)
	}
}

// wasClosed reports whether release 0.8.0 kept other computers from the volumes of a group, even
// without rules: the group is the copy of a machine, or has yet to be restored. A replacement gateway
// has only the records of its groups, and its listeners say nothing about their former reach.
func wasClosed(entry *group.Entry) bool {
	record := entry.Record.Get()
	if record.Act == group.ActRestore || record.Arrival.Restored || errors.Is(entry.Current().Err, group.ErrNoDirectory) {
		return true
	}

	protection := filepath.Join(entry.Home.Dir(), "protection.json")
	return mayExist(protection) || mayExist(protection+recordfile.BackupSuffix)
}

func mayExist(path string) bool {
	exists, err := daemon.Exists(path)
	return exists || err != nil
}

// volumesOf returns the names of the groups' volumes by ID, including the deleted ones that points or
// clones still have. It leaves out those whose rules are lost.
func (s *Servers) volumesOf(entries []*group.Entry) map[ident.UUID]string {
	cloned := make(map[ident.UUID]bool)
	for _, d := range s.clones.CloneDevices() {
		cloned[ownerOf(d)] = true
	}

	names := make(map[ident.UUID]string)
	for _, entry := range entries {
		record := entry.Record.Get()
		for _, v := range record.Volumes {
			retained := slices.ContainsFunc(record.Retained, func(r group.RetainedVolume) bool { return r.ID.UUID == v.ID })
			if !v.Gone || retained || cloned[v.ID] {
				names[v.ID] = v.Name
			}
		}

		if g := entry.Current().Group; g != nil { // the record lags behind on a full disk
			for _, v := range g.Path.Volumes() {
				names[v.ID().UUID] = v.Name()
			}
		}

		for _, id := range record.Arrival.RulesLost {
			delete(names, id)
		}
	}

	return names
}

// upgradeCloneRules is like upgradeVolumeRules for the clones that a node already has. Later clones
// of other volumes are closed, because the node does not know their reach at the gateway.
func (s *Servers) upgradeCloneRules(p ports) {
	converted := filepath.Join(s.proc.Config.Data, convertedName)
	if mayExist(converted) {
		return
	}

	open := make(map[ident.UUID]string)
	for _, d := range s.clones.CloneDevices() {
		seen, _, _ := s.groups.Cluster.LatestOf(d.Group())
		marker := filepath.Join(s.proc.Config.Data, "access", "machines", d.Group().UUID.String())
		if seen.GetMachine().GetKind() == "" && !mayExist(marker) {
			open[accessKey(d)] = d.Spec().Name
		}
	}

	if err := s.admission.table.RecordReach(open, p.reach()); err != nil {
		s.warnNotConverted(err)
		return
	}
	if err := s.proc.Files.Replace(converted, nil); err != nil {
		s.warnNotConverted(err)
	}
}

func (s *Servers) warnNotConverted(err error) {
	s.proc.Log.Warn("cannot store the converted access rules; the next start converts them again", "err", err)
}

func (p ports) reach() access.Reach {
	reach := access.ReachSockets
	for _, l := range slices.Concat(p.nbd, p.iscsi) {
		if at, isTCP := l.Addr().(*net.TCPAddr); isTCP && at.IP.IsLoopback() {
			reach = access.ReachLoopback
		} else if isTCP {
			return access.ReachNetwork
		}
	}
	return reach
}

// UnconfirmedAccess describes each volume that is open in a way that only an upgrade has chosen, by
// the name that weir volume access takes.
func (s *Servers) UnconfirmedAccess() map[string]api.Health {
	if s.proc.CheckStarted() != nil { // the rules are not loaded yet
		return nil
	}
	unconfirmed := s.admission.table.UnconfirmedVolumes()
	if len(unconfirmed) == 0 {
		return nil
	}

	names := s.volumesOf(s.groups.All())
	if !s.proc.HasGateway() {
		for _, d := range s.clones.CloneDevices() {
			if key := accessKey(d); names[key] == "" || d.Name() < names[key] {
				names[key] = d.Name()
			}
		}
	}

	out := make(map[string]api.Health)
	for id, u := range unconfirmed {
		name, served := names[id]
		if !served {
			continue
		}
		if owner, _, _ := s.ruleOwner(name); owner != id { // a deleted volume whose name is in use again
			name = id.String()
		}

		switch rules := s.describeRules(name, s.admission.table.Rules(id)); {
		case rules.Unconfirmed:
			out[name] = describeUnconfirmed(name, u)
		case rules.Warning != "":
			out[name] = describeBypass(name, rules)
		}
	}

	return out
}

func describeBypass(volume string, rules api.Access) api.Health {
	confirm := "weir volume access set " + shell.Word(volume) + " --require-auth off"
	if len(rules.Hosts) == 0 { // the confirmation is stored among the hosts
		confirm += " --host " + api.AllHosts
	}

	return api.Health{
		Reason: rules.Warning + ", as before the upgrade",
		Action: api.Steps(
			api.Step("to close that protocol, run", api.RequireAuthCommand(volume)),
			api.Step("or, to keep it open, run", confirm)),
	}
}

func describeUnconfirmed(volume string, u access.Unconfirmed) api.Health {
	set := func(hosts ...string) string {
		words := []string{"weir", "volume", "access", "set", volume}
		for _, host := range hosts {
			words = append(words, "--host", host)
		}
		return shell.Join(words...)
	}

	who, confirm := "every user of this computer", set("127.0.0.0/8", "::1", access.Unix)
	if u.Network {
		who, confirm = "every computer that reaches it", set(api.AllHosts)
	}

	var narrow string
	switch {
	case len(u.Seen) == 0:
		narrow = api.Steps(
			api.Step("Weir has seen no host yet. To admit one, run", set("ADDRESS")),
			api.Step("to close the volume to other computers and users, run", set("")))
	case u.Trusted:
		narrow = api.Step("Weir has seen only privileged clients on this computer. To admit only those, run", set(""))
	default:
		narrow = api.Step("Weir has seen these hosts: "+strings.Join(u.Seen, ", ")+
			". Add any that are missing, such as those of the standby site, and run", set(u.Seen...))
	}

	return api.Health{
		Reason: fmt.Sprintf("volume %s is open to %s, as it was before the upgrade", volume, who),
		Action: api.Steps(narrow, api.Step("or, to keep it open, run", confirm)),
	}
}
