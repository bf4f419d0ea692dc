package planservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/plans/planrun"
	"github.com/weirstor/weir/replicate/rpc"
)

// Prepare implements planrun.Site.
func (w *worker) Prepare(ctx context.Context, run api.Run, m api.RunMachine) (planrun.Prepared, error) {
	return throughElection(ctx, func() (planrun.Prepared, error) { return w.prepare(ctx, run, m) })
}

func (w *worker) prepare(ctx context.Context, run api.Run, m api.RunMachine) (p planrun.Prepared, _ error) {
	info, selector, err := w.findPoint(ctx, m)
	p.Restart = slices.Contains(w.restarted, m.GroupID)
	if g := cluster.GroupByID(w.cluster.CachedStatus(), m.GroupID); errors.Is(err, api.ErrNotFound) && describe.Adopted(g) { // its point has expired since
		info, selector, err = w.findPoint(ctx, api.RunMachine{GroupID: m.GroupID, Point: describe.RPCPoint(g.GetHead())})
	}
	if err != nil {
		return p, err
	}

	machine, err := w.machines.At(ctx, info)
	if err != nil {
		return p, err
	}

	p.Definition, p.Disks = machine.Definition, map[string]hostconfig.Disk{}
	p.Read, p.Origin = w.partReader(info), m.GroupID+"@"+m.Point.Digest
	for _, note := range machine.Notes[:min(len(machine.Notes), notesMax)] {
		p.Warnings = append(p.Warnings, clip(note))
	}

	if run.Kind != api.RunFailover { // a failover reports the ranges of its own disks
		p.Warnings = append(p.Warnings, w.checkLost(ctx, info)...)
	}

	switch run.Kind {
	case api.RunDrill:
		err = w.cloneDisks(ctx, cloneName(run, m), m.GroupID, selector, p.Disks)
	case api.RunFailover:
		err = w.failoverDisks(ctx, m, &p)
	default:
		p.Name = ownName(cluster.GroupByID(w.cluster.CachedStatus(), m.GroupID))
		for _, d := range m.Disks {
			p.Disks[d.Volume] = hostconfig.Disk{Kind: hostconfig.DiskKind(d.Kind), Place: d.Place}
		}
	}

	return p, err
}

// plainName matches the names that a gateway may choose for a domain at this site.
var plainName = regexp.MustCompile(`^[\pL\pN_][\pL\pN_.+ -]{0,127}$`)

// ownName returns the name that a protected machine has at its home, or "".
func ownName(g *rpc.GroupStatus) string {
	m := g.GetMachine()
	if name := cmp.Or(m.GetHome().GetDomain(), describe.HomeGroup(g)); m.GetKind() != "" && plainName.MatchString(name) {
		return name
	}
	return ""
}

// checkLost returns a warning if a point has lost ranges, or if that is not known.
func (w *worker) checkLost(ctx context.Context, point *rpc.PointInfo) []string {
	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()
	lost, err := w.cluster.LostRanges(ctx, point)
	if err != nil {
		return []string{clip(fmt.Sprintf("It is not known whether its recovery point has lost blocks: %v.", err))}
	}
	return lostWarning(lost)
}

func lostWarning(lost api.VolumeRanges) []string {
	if len(lost) == 0 {
		return nil
	}
	return []string{clip("These ranges of its recovery point are lost: " + lost.Text() + ".")}
}

// notesMax limits the notes about a definition that a report repeats.
const notesMax = 4

func cloneName(run api.Run, m api.RunMachine) string {
	return fmt.Sprint(clonePrefix(run.ID), 1+slices.IndexFunc(run.Machines, func(x api.RunMachine) bool { return x.GroupID == m.GroupID }))
}

// cloneDisks adds the volumes of a drill's clone to disks, and creates the clone if it does not
// exist.
func (w *worker) cloneDisks(ctx context.Context, name, groupID, point string, disks map[string]hostconfig.Disk) error {
	if w.proc.Addresses().NBDListeners == "" {
		return fmt.Errorf("node %s serves no clones; give it the setting serve_nbd, such as 127.0.0.1:10810", w.node())
	}

	all, err := w.clones.Clones(ctx)
	if err != nil {
		return err
	}

	var c api.Clone
	if i := slices.IndexFunc(all, func(c api.Clone) bool { return c.Name == name }); i >= 0 {
		c = all[i]
	} else if c, err = w.clones.CreateClone(ctx, api.CloneCreate{
		Group:    groupID,
		Point:    point,
		Name:     name,
		Writable: true,
	}); err != nil {
		return err
	}

	if c.Error != "" {
		return fmt.Errorf("clone %s: %s", name, c.Error)
	}

	for _, v := range c.Volumes {
		disks[v.Volume] = hostconfig.Disk{Kind: hostconfig.NBD, Place: v.Attach.NBD}
	}

	return nil
}

// failoverDisks adds the disks that the failover of the machine's group has released or serves.
func (w *worker) failoverDisks(ctx context.Context, m api.RunMachine, p *planrun.Prepared) error {
	list, err := w.failovers.Failovers(ctx)
	if err != nil {
		return err
	}

	i := slices.IndexFunc(list, func(f api.Failover) bool { return f.ID == m.GroupID })
	if i >= 0 && list[i].Error != "" {
		return errors.New(list[i].Error)
	}
	if i >= 0 && list[i].Live != nil && list[i].Live.Node != w.node() {
		return fmt.Errorf("it has since been failed over to %s", list[i].Live.Text())
	}
	if i < 0 || list[i].State != api.FailoverDone {
		return fmt.Errorf("group %s is no longer failed over; a gateway may have taken it", m.Group)
	}

	f := list[i]
	p.InUse = f.Live != nil && f.Live.Power != ""
	p.Restart = p.Restart && f.Point.Digest == m.Point.Digest

	if f.Clone != nil && f.Destination().Clone.Filled {
		p.DeletedClone = f.Clone.Name
	}

	for _, d := range f.Disks {
		if !reachable(d.Kind, d.Node, w.node()) {
			return fmt.Errorf("its disk %s is on node %s; %s", d.Place, d.Node, api.Step("start it there with", f.StartCommand()))
		}
	}

	p.Disks = hostconfig.DestinationDisks(f.Destination())
	p.Definition.Disks = slices.DeleteFunc(slices.Clone(p.Definition.Disks), func(d api.MachineDisk) bool { return slices.Contains(f.Lacking, d.Volume) })
	if slices.Contains(f.Lacking, p.Definition.UEFIVariables) {
		p.Definition.UEFIVariables, p.Definition.UEFICode = "", api.MachineUEFICode{}
	}
	if len(f.Lacking) > 0 {
		p.Warnings = append(p.Warnings, clip("It has no disk for "+strings.Join(f.Lacking, ", ")+"."))
	}

	p.Warnings = append(p.Warnings, lostWarning(f.LostRanges)...)
	if f.Clone != nil {
		p.Warnings = append(p.Warnings, "It runs on clone "+f.Clone.Name+", and needs node "+w.node()+" until it is restarted on the filled disks.")
	}

	p.Warnings = append(p.Warnings, lossWarning(f)...)
	return nil
}

// lossWarning names the writes that a failover to the newest point may have lost.
func lossWarning(f api.Failover) []string {
	if f.Newest.Digest == "" && (!f.Loss.Known || f.Loss.Seconds > 0) {
		return []string{"Lost: " + f.Loss.Text() + "."}
	}
	return nil
}

// Discard implements planrun.Site.
func (w *worker) Discard(ctx context.Context, run api.Run, m api.RunMachine) error {
	if err := w.clones.DeleteClone(ctx, cloneName(run, m), true); !errors.Is(err, api.ErrNotFound) {
		return err
	}
	return nil
}

// hookOutputBytes is how much of the end of a failed hook's output a report shows.
const hookOutputBytes = 200

// Hook implements planrun.Site.
func (w *worker) Hook(ctx context.Context, name string, env []string) error {
	path, ok := w.proc.Config.CheckHooks[name]
	if !ok {
		return fmt.Errorf("the setting check_hooks of node %s has no entry %s", w.node(), name)
	}

	c := daemon.HookCommand(ctx, path)
	c.Env = append(os.Environ(), env...)
	daemon.KillWithChildren(c)

	out, err := c.CombinedOutput()
	if text := strings.TrimSpace(string(out[max(0, len(out)-hookOutputBytes):])); err != nil && text != "" {
		return fmt.Errorf("%w: %s", err, text)
	}
	return err
}
