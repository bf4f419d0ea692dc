package appliance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// groupAct is an operator's decision that is not carried out yet.
type groupAct string

const (
	actNone      groupAct = ""
	actRestore   groupAct = api.ActRestore
	actTakeover  groupAct = api.ActTakeover
	actOverwrite groupAct = api.ActOverwrite
	actRestored  groupAct = "restored" // the folder is filled; the next term takes the group for good
)

// act is the decision that the shipper carries out.
func (g *group) act(f groupFile) replicate.Act {
	switch f.Act {
	case actOverwrite:
		return replicate.Overwrite
	case actRestored:
		return replicate.Restored
	case actTakeover:
		return replicate.Takeover
	}
	if g.proc.cfg.Takeover {
		return replicate.Takeover
	}
	return replicate.None
}

// holder is the gateway that a group is to be taken from, zero for whichever has it. A restore has taken the group before it was
// opened anew; who has taken it since then keeps it.
func (f groupFile) holder(self ident.UUID) ident.UUID {
	if f.Act == actRestored || f.Act == actOverwrite && len(f.Disks) > 0 {
		return self
	}
	return ident.UUID{}
}

// actDone records that the decision is carried out.
func (g *group) actDone() error {
	f := g.record.get()
	if f.Act != actNone {
		g.event("info", "group."+string(f.Act), "the decision about group "+g.name+" is carried out: "+string(f.Act))
	}
	return g.record.change(func(f *groupFile) { f.Act, f.From, f.Disks, f.ReadOnly = actNone, ident.GroupID{}, nil, nil })
}

// choices are the decisions that make sense now.
func (g *group) choices() []string {
	switch err := g.parted.get(); {
	case err == nil && g.shipper != nil && g.shipper.Status().State == replicate.Blocked:
		return []string{api.ActRestore, api.ActOverwrite}
	case err == nil:
		return nil
	case errors.Is(err, rpc.ErrHistory), errors.Is(err, rpc.ErrOtherGroup), errors.Is(err, rpc.ErrForeign), errors.Is(err, rpc.ErrFork):
		return []string{api.ActRestore, api.ActOverwrite}
	}
	return []string{api.ActTakeover, api.ActRestore, api.ActOverwrite}
}

// DecideGroup implements admin.Groups. It notes the decision, and has the group opened anew with it; no other group notices.
func (gw *gateway) DecideGroup(ctx context.Context, group string, a api.GroupAct) (d api.GroupDecision, err error) {
	entry, err := gw.groups.entry(group)
	if err != nil {
		return d, err
	}
	defer entry.beginDecision()()
	was := entry.current()
	if err := gw.checkDecision(entry, was, a); err != nil {
		return d, err
	}
	if g := was.group; g != nil {
		op := gate.Op{Kind: gate.Decide}
		if a.From != "" && g.parted.get() == nil {
			op.Kind = gate.Replace
		}
		_, end, err := g.gate.Begin(ctx, op)
		if err != nil {
			return d, err
		}
		defer end()
	}
	d = api.GroupDecision{Act: a.Act, Group: was.id.String()}
	var from ident.GroupID
	if a.Act == api.ActRestore {
		if from, err = entry.home.source(ctx, a.From, was.id); err == nil {
			err = gw.fits(ctx, entry.home, from)
		}
		if err != nil {
			return d, err
		}
		d.Group = from.String()
	}
	if g := was.group; g != nil {
		if d.Group == was.id.String() { // the content of another group may go on beside what is served of this one
			if err := migrationOf(g).withdrawn(ctx); err != nil {
				return d, err
			}
		}
		if err := migrationOf(g).takenBack(a.Act); err != nil {
			return d, err
		}
	}
	return d, gw.noteDecision(entry, was, a, from)
}

func (gw *gateway) checkDecision(entry *groupEntry, was *entryState, a api.GroupAct) error {
	if !gw.proc.cfg.Replication {
		return api.Advise(fmt.Errorf("%w: replication is off", api.ErrConflict), "start with --replication on")
	}
	var own []*intercept.Volume
	if g := was.group; g != nil {
		if err := g.decidable(a); err != nil {
			return err
		}
		own = g.path.Volumes()
	} else if was.err == nil || entry.unreadable || a.Act != api.ActRestore {
		_, err := entry.serving()
		return cmp.Or(err, api.ErrUnavailable)
	}
	for volume, path := range a.Disks {
		if path == "" {
			return fmt.Errorf("%w: volume %s has no disk", api.ErrInvalid, volume)
		}
		if err := gw.proc.checkImage(path); err != nil {
			return err
		}
		if err := diskFree(path, own); err != nil {
			return fmt.Errorf("disk of volume %s: %w", volume, err)
		}
	}
	return nil
}

// noteDecision is the point of no return. The names of the volumes that a restore brings are the group's from here on.
func (gw *gateway) noteDecision(entry *groupEntry, was *entryState, a api.GroupAct, from ident.GroupID) error {
	defer gw.groups.beginChange()()
	if entry.current() != was {
		return fmt.Errorf("%w: group %s has just been opened anew", api.ErrConflict, entry.name)
	}
	coming, err := gw.coming(entry.home, from)
	if err != nil {
		return err
	}
	err = entry.record.change(func(f *groupFile) {
		f.Act, f.From, f.Disks, f.Filled, f.Volumes = groupAct(a.Act), from, a.Disks, "", slices.Concat(f.Volumes, coming)
		if g := was.group; g != nil && a.Act != api.ActTakeover && errors.Is(g.parted.get(), rpc.ErrForeign) {
			f.Cluster = ident.ClusterID{}
		}
	})
	if err != nil {
		return err
	}
	entry.home.event("warning", "group.decided", fmt.Sprintf("an operator decided to %s group %s; it is opened anew for that", a.Act, entry.name))
	gw.reopenLocked(entry, was)
	return nil
}

// fits refuses to bring a group of the cluster into home that this gateway has under another name, or whose volumes are called like
// those of another group here.
func (gw *gateway) fits(ctx context.Context, home *groupHome, from ident.GroupID) error {
	if _, err := gw.cluster.ask(ctx); err != nil {
		return err
	}
	_, err := gw.coming(home, from)
	return err
}

// coming is fits by the latest look at the cluster, and returns the volumes that are new to home. from may be zero.
func (gw *gateway) coming(home *groupHome, from ident.GroupID) (volumes []notedVolume, err error) {
	for _, entry := range gw.groups.all() {
		if entry.home != home && !from.IsZero() && (entry.current().id == from || entry.record.get().From == from) {
			return nil, api.Advise(fmt.Errorf("%w: this gateway has that group already, as %s", api.ErrConflict, entry.name), "decide about %s", entry.name)
		}
	}
	seen, _, _ := gw.cluster.latestOf(from)
	for _, v := range seen.GetVolumes() {
		if home.has(v.GetName()) {
			continue
		}
		if g, _, _ := gw.groups.lookUp(uuidText(v.GetVolume())); g != nil && g.home != home {
			return nil, api.Advise(fmt.Errorf("%w: volume %s was moving between %s and group %s, and both have it", api.ErrConflict, v.GetName(), fullName(seen), g.name),
				"the group that it moved to has the newer content: restore the other one first and delete the volume there, or use another gateway")
		}
		if err := gw.groups.free(v.GetName(), home); err != nil {
			return nil, api.Advise(fmt.Errorf("%s brings a volume %s: %w", fullName(seen), v.GetName(), err),
				"a gateway has each name once: restore or delete that group first, or use another gateway")
		}
		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, notedVolume{ID: id, Name: v.GetName()})
	}
	return volumes, nil
}

// diskFree refuses a disk that somebody uses, before the group is taken from whoever holds it. Of the group's own volumes it lets go.
func diskFree(path string, own []*intercept.Volume) error {
	if slices.ContainsFunc(own, func(v *intercept.Volume) bool { return v.Image() == path }) {
		return nil
	}
	f, err := vfs.OS{}.Claim(path)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "shut down what uses it; the clone of an instant cutover lets go with weir clone delete, at its node")
	case err != nil:
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	f.Close()
	return nil
}

// decidable refuses decisions that make no sense now.
func (g *group) decidable(a api.GroupAct) error {
	choices := g.choices()
	switch {
	case a.Act != api.ActRestore && a.Act != api.ActTakeover && a.Act != api.ActOverwrite:
		return fmt.Errorf("%w: %q is none of restore, takeover, overwrite", api.ErrInvalid, a.Act)
	case (a.From != "" || len(a.Disks) > 0) && a.Act != api.ActRestore:
		return fmt.Errorf("%w: only a restore has a group to come from, and disks", api.ErrInvalid)
	case a.Act == api.ActRestore && a.From != "":
		return g.unused() // a standby takes over another gateway's group
	case len(choices) == 0:
		return api.Advise(fmt.Errorf("%w: group %s follows the cluster, there is nothing to decide", api.ErrConflict, g.name),
			"to take another gateway's group, name it: weir group restore --from GATEWAY/NAME")
	}
	for _, c := range choices {
		if c == a.Act {
			return nil
		}
	}
	return fmt.Errorf("%w: %s does not help here: %s", api.ErrConflict, a.Act, advicePart(g.name, g.parted.get()))
}

// unused refuses to replace a group whose volumes hosts write to; one that is read-only has no such hosts.
func (g *group) unused() error {
	if g.parted.get() != nil {
		return nil
	}

	for _, p := range g.shared.access.Sessions() {
		if !p.ReadOnly() && volumeIn(g.path, p.Volume.String()) != nil {
			return api.Advise(fmt.Errorf("%w: %s writes to volume %s of this gateway (session %d), which another group would replace", api.ErrConflict,
				p.Client, p.Name, p.ID), "run it at the gateway that is to take the group; if it is this one, detach its hosts first")
		}
	}
	return nil
}

// source finds the group of the cluster to restore: the one that is named, or this gateway's own, or the one that has
// the name of this gateway and of its group.
func (g *groupHome) source(ctx context.Context, from string, present ident.GroupID) (ident.GroupID, error) {
	ctx, cancel := context.WithTimeout(ctx, clusterTimeout)
	defer cancel()
	st, err := g.cluster.calls.Status(ctx, &rpc.StatusRequest{})
	if err != nil {
		return ident.GroupID{}, clusterError(err)
	}
	own, named := present.String(), g.proc.certName+"/"+g.name
	// Of groups with one name, the deleted ones have no volumes, and the replaced ones older points.
	slices.SortStableFunc(st.Groups, func(a, b *rpc.GroupStatus) int {
		return cmp.Or(cmp.Compare(min(len(b.GetVolumes()), 1), min(len(a.GetVolumes()), 1)), cmp.Compare(b.GetHeadTime(), a.GetHeadTime()))
	})
	var there []string
	for _, want := range [][]string{{from}, {own}, {named}} {
		there = nil
		for _, c := range st.GetGroups() {
			id, name := uuidText(c.GetGroup()), c.GetGatewayName()+"/"+c.GetName()
			there = append(there, name+" ("+id+")")
			if c.GetHead() != nil && (want[0] == id || want[0] == name) {
				u, err := rpc.ToUUID(c.GetGroup())
				return ident.GroupID{UUID: u}, err
			}
		}
		if from != "" {
			break
		}
	}
	return ident.GroupID{}, api.Advise(fmt.Errorf("%w: the cluster holds no point of %s", api.ErrNotFound, orOwn(from, named)),
		"it has the groups: %s", strings.Join(there, ", "))
}

func orOwn(from, named string) string {
	if from == "" {
		return "this gateway's group, nor of one called " + named
	}
	return from
}

// branches lists the histories that restores have put aside.
func (g *groupHome) branches() []api.Branch {
	var out []api.Branch
	for _, b := range g.record.get().Branches {
		if there, err := exists(g.shared.groupFolder(b.Name)); err == nil && !there {
			continue // recorded, and the restore was cut off before it put anything aside; or removed since
		}
		out = append(out, api.Branch{Name: b.Name, Path: g.shared.groupFolder(b.Name), Group: b.Group.String(), At: b.At, Reason: b.Reason})
	}
	return out
}

// branch is a group's folder that a restore has put aside.
type branch struct {
	Name   string        `json:"name"`
	Group  ident.GroupID `json:"group"`
	At     time.Time     `json:"at"`
	Reason string        `json:"reason,omitempty"`
}

func branchName(group string, now time.Time) string {
	return group + ".branch-" + now.UTC().Format("20060102T150405.000")
}
