package scrub

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/partial"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
)

// scrubTimeout is never reached. Nodes, including those of older releases, end a call without a
// deadline after a minute.
const scrubTimeout = 10 * 365 * 24 * time.Hour

// Scrubber has the gateway and the nodes verify their stored data, and repairs from the gateway's
// volumes the damage that no replica can repair. It also watches the results of the nodes'
// scheduled scrubs.
type Scrubber struct {
	proc      *daemon.Process
	cluster   *cluster.Client
	groups    Groups
	clones    Clones
	alerts    Alerts
	volumes   *volumeChecker
	scheduler *scheduler
	watch     *scrubWatch // nil at a provider node, and if replication is off
}

// Alerts raises the alert for damage at a subject, or clears it if text is empty.
type Alerts interface {
	SetMismatch(subject, text string)
}

// Groups is the part of group.Set that this package uses.
type Groups interface {
	All() []*group.Entry
	ByID() map[ident.UUID]*group.Group
	Volume(name string) (*group.Group, *intercept.Volume, error)
}

// Clones checks the data of this daemon's clones, and describes each clone that has a fault.
type Clones interface {
	Scrub(ctx context.Context, bytesPerSecond int64) (faults []string, err error)
}

// New returns a Scrubber that reports unrepaired damage to alerts.
func New(p *daemon.Process, c *cluster.Client, groups Groups, clones Clones, alerts Alerts) *Scrubber {
	volumes := &volumeChecker{groups: groups, alerts: alerts, damaged: make(map[ident.VolumeID]damagedVolume)}
	return &Scrubber{
		proc:    p,
		cluster: c,
		groups:  groups,
		clones:  clones,
		alerts:  alerts,
		volumes: volumes,
		scheduler: &scheduler{
			volumes: volumes,
			every:   time.Duration(p.Config.ScrubEvery),
			known:   map[ident.GroupID]schedule{},
		},
	}
}

// Scrub implements admin.Scrubber.
func (s *Scrubber) Scrub(ctx context.Context, bytesPerSecond int64, report func(api.Progress)) (api.ScrubResult, error) {
	var out api.ScrubResult
	volumes, volumesErr := s.scrubVolumes(ctx, bytesPerSecond, report) // first, because they may be needed to repair the nodes
	lost := slices.ContainsFunc(volumes, func(v api.ScrubVolume) bool { return len(v.Lost) > 0 })
	var nodesErr error
	switch {
	case ctx.Err() != nil:
		return out, ctx.Err()
	case s.proc.Role == api.RoleGateway && len(s.proc.Config.Providers) == 0:
		out = api.ScrubResult{Sound: true, Nodes: []api.ScrubNode{}}
	case lost && s.cluster.Outage().Unreached(): // the list of lost ranges is needed during an outage too
		out.Nodes = []api.ScrubNode{{Node: "(all)", Error: "the provider is unreachable"}}
	default:
		out, nodesErr = s.scrubNodes(ctx, bytesPerSecond, report)
	}

	faults, clonesErr := s.clones.Scrub(ctx, bytesPerSecond)
	err := partial.Join(volumesErr, nodesErr, clonesErr)
	out.Volumes, out.Clones = volumes, faults
	out.Sound = out.Sound && !lost && len(faults) == 0 && err == nil
	return out, err
}

// scrubVolumes reads the volumes of all groups. It reports each group that fails or is not open,
// and continues with the others.
func (s *Scrubber) scrubVolumes(ctx context.Context, bytesPerSecond int64, report func(api.Progress)) (volumes []api.ScrubVolume, _ error) {
	var errs []error
	for _, entry := range s.groups.All() {
		g, err := entry.Serving()
		if err != nil {
			errs = append(errs, err)
			continue
		}
		results, err := s.volumes.scrub(ctx, g, bytesPerSecond, report)
		if err != nil {
			errs = append(errs, fmt.Errorf("group %s: %w", g.Name, err))
		}
		volumes = append(volumes, results...)
	}

	slices.SortFunc(volumes, func(a, b api.ScrubVolume) int { return strings.Compare(a.Volume, b.Volume) })
	return volumes, partial.Join(errs...)
}

// scrubNodes scrubs the provider nodes, and publishes an event for each damaged range.
func (s *Scrubber) scrubNodes(ctx context.Context, bytesPerSecond int64, report func(api.Progress)) (api.ScrubResult, error) {
	if _, err := s.cluster.Up(); err != nil {
		return api.ScrubResult{}, err
	}
	if err := s.cluster.CheckReachable(ctx); err != nil {
		return api.ScrubResult{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, scrubTimeout)
	defer cancel()

	report(api.Progress{What: "reading what the providers store", Unit: "bytes"})
	r, err := rpc.NewPointsClient(s.cluster.Conn).Scrub(ctx, &rpc.ScrubRequest{Everywhere: true, BytesPerSecond: uint64(bytesPerSecond)})
	if err != nil {
		return api.ScrubResult{}, apierr.FromCluster(err)
	}

	out := api.ScrubResult{Sound: true}
	for _, n := range r.GetNodes() {
		node := describeScrub(n)
		s.watch.take(n.GetNode(), n.GetEnded(), time.Now())
		if s.repair(ctx, &node, report) {
			s.watch.postpone(n.GetNode(), time.Now())
		}
		out.Sound = out.Sound && node.Error == "" && len(node.Damages) == 0 && node.DisksFailed == 0
		s.scrubEvents(node)
		out.Nodes = append(out.Nodes, node)
	}

	return out, nil
}

func describeScrub(n *rpc.NodeScrub) api.ScrubNode {
	out := api.ScrubNode{
		Node:     n.GetNode(),
		Packs:    n.GetPacks(),
		Bytes:    n.GetBytes(),
		Omitted:  n.GetOmitted(),
		Error:    n.GetError(),
		Repaired: n.GetRepaired(),
	}

	out.DisksRepaired, out.DisksFailed = n.GetDisksRepaired(), n.GetDisksFailed()
	out.JournalDamaged = n.GetJournalDamaged()
	for _, d := range n.GetDamages() {
		out.Damages = append(out.Damages, scrubDamage(d))
	}

	return out
}

func scrubDamage(d *rpc.Damage) api.ScrubDamage {
	return api.ScrubDamage{
		Volume:   d.GetVolumeName(),
		VolumeID: describe.UUID(d.GetVolume()),
		Range:    api.Range{Off: d.GetOffset(), Len: d.GetLength()},
		Points:   d.GetEnds(),
		Error:    d.GetError(),
	}
}

// scrubEventsMax bounds the events of one node.
const scrubEventsMax = 20

func (s *Scrubber) scrubEvents(n api.ScrubNode) {
	if n.Error != "" {
		s.proc.Event("error", "scrub.failed", fmt.Sprintf("node %s was not scrubbed: %s", n.Node, n.Error))
	}
	if n.Repaired > 0 {
		s.proc.Event("warning", "scrub.repaired", fmt.Sprintf("node %s: %d bytes were damaged and are repaired from another copy at the provider", n.Node, n.Repaired))
	}
	if n.DisksRepaired > 0 {
		s.proc.Event("warning", "scrub.repaired", fmt.Sprintf("node %s: %d bytes of standby disks were damaged, and were written again", n.Node, n.DisksRepaired))
	}

	if n.JournalDamaged > 0 {
		s.proc.Event("warning", "scrub.journal", fmt.Sprintf("node %s: %s removed from its journal; the stored points are not affected", n.Node,
			english.Plural(int(n.JournalDamaged), "damaged point was", "damaged points were")))
	}

	if n.DisksFailed > 0 {
		failed := english.Plural(int(n.DisksFailed), "standby disk cannot be read or differs from its point",
			"standby disks cannot be read or differ from their points")
		s.proc.Event("error", "scrub.damage", api.Step("node "+n.Node+": "+failed+"; for details, run", "weir disk list"))
	}

	if n.Mended > 0 {
		s.proc.Event("warning", "scrub.mended", fmt.Sprintf("node %s: %d bytes were damaged, no other replica had them, and they were repaired from the gateway", n.Node, n.Mended))
	}

	if n.Error == "" && len(n.Damages) == 0 {
		s.alerts.SetMismatch("node "+n.Node, "")
	} else if len(n.Damages) > 0 {
		s.alerts.SetMismatch("node "+n.Node, fmt.Sprintf("a scrub found %s at node %s that neither another replica nor the gateway could repair",
			english.Plural(len(n.Damages), "damaged range", ""), n.Node))
	}

	for i, d := range n.Damages {
		if i == scrubEventsMax {
			s.proc.Event("error", "scrub.damage", fmt.Sprintf("node %s: %s damaged", n.Node,
				english.Plural(len(n.Damages)-i+int(n.Omitted), "more range is", "more ranges are")))
			return
		}
		s.proc.Event("error", "scrub.damage", fmt.Sprintf("node %s cannot read %d bytes at %d of volume %s at %s: %s", n.Node, d.Range.Len,
			d.Range.Off, d.Volume, english.Plural(len(d.Points), "point", ""), d.Error))
	}

	if n.Error == "" && len(n.Damages) == 0 {
		s.proc.Event("info", "scrub.sound", fmt.Sprintf("node %s: %s intact (%d bytes)", n.Node, english.Plural(int(n.Packs), "pack is", "packs are"), n.Bytes))
	}
}

// repairBytes is how much content is offered at a time.
const repairBytes = 1 << 20

// repair offers a node the gateway's content of the ranges that the node cannot read. The node
// accepts the blocks whose hashes match. The ranges that remain in n.Damages are lost, because
// neither a replica nor the gateway has their content. failed reports that some ranges could not be
// offered now, and a retry may succeed.
func (s *Scrubber) repair(ctx context.Context, n *api.ScrubNode, report func(api.Progress)) (failed bool) {
	if !s.proc.HasGateway() || len(n.Damages) == 0 {
		return false // only a volume's own gateway can repair it
	}

	damages := n.Damages
	n.Damages = nil

	for len(damages) > 0 {
		d := damages[0]
		g, v, err := s.groups.Volume(d.VolumeID)
		if err != nil {
			n.Damages, damages = append(n.Damages, d), damages[1:]
			continue
		}

		var rest []api.ScrubDamage
		var mine []api.Range
		for _, x := range damages {
			if x.VolumeID == d.VolumeID {
				mine = append(mine, x.Range)
			} else {
				rest = append(rest, x)
			}
		}

		damages = rest
		failed = s.repairVolume(ctx, g, v, n, mergeRanges(mine), report) || failed
	}

	return failed
}

// mergeRanges sorts and merges ranges, and splits the result into steps of at most repairBytes.
func mergeRanges(ranges []api.Range) []api.Range {
	slices.SortFunc(ranges, func(a, b api.Range) int { return int(a.Off/4096) - int(b.Off/4096) })
	var out []api.Range
	for _, r := range ranges {
		if k := len(out) - 1; k >= 0 && r.Off <= out[k].Off+out[k].Len {
			out[k].Len = max(out[k].Len, r.Off+r.Len-out[k].Off)
			continue
		}
		out = append(out, r)
	}

	var steps []api.Range
	for _, r := range out {
		for ; r.Len > repairBytes; r.Off, r.Len = r.Off+repairBytes, r.Len-repairBytes {
			steps = append(steps, api.Range{Off: r.Off, Len: repairBytes})
		}
		steps = append(steps, r)
	}

	return steps
}

func (s *Scrubber) repairVolume(ctx context.Context, g *group.Group, v *intercept.Volume, n *api.ScrubNode, steps []api.Range, report func(api.Progress)) (failed bool) {
	for i, r := range steps {
		report(api.Progress{
			What:  "repairing node " + n.Node + " from volume " + v.Name(),
			Unit:  "steps",
			Done:  int64(i),
			Total: int64(len(steps)),
		})

		r.Len = min(r.Len, v.Size()-r.Off)
		if r.Len <= 0 {
			continue
		}

		reply, err := s.repairRange(ctx, g, v, n.Node, r)
		if err != nil {
			n.Damages = append(n.Damages, api.ScrubDamage{
				Volume:   v.Name(),
				VolumeID: v.ID().String(),
				Range:    r,
				Error:    "some of it is damaged, and the gateway could not repair it: " + err.Error(),
			})
			failed = true
			continue
		}

		n.Mended += uint64(reply.GetMended())
		for _, d := range reply.GetDamages() {
			x := scrubDamage(d)
			x.Error += "; neither a replica nor the gateway still has this content"
			n.Damages = append(n.Damages, x)
		}
	}

	return failed
}

func (s *Scrubber) repairRange(ctx context.Context, g *group.Group, v *intercept.Volume, node string, r api.Range) (*rpc.MendReply, error) {
	b := make([]byte, r.Len)
	if err := readIntact(v, b, r.Off); err != nil {
		return nil, fmt.Errorf("it cannot be read there: %w", err)
	}

	group, volume := g.Path.ID(), v.ID()
	reply, err := rpc.NewPointsClient(s.cluster.Conn).Mend(ctx, &rpc.MendRequest{
		Node:   node,
		Group:  group.UUID[:],
		Volume: volume.UUID[:],
		Offset: r.Off,
		Data:   b,
	})
	return reply, apierr.FromCluster(err)
}

// readIntact fills b with the blocks of v that can be read, and with zeroes for the others, which a
// node does not accept. It fails only if no block can be read.
func readIntact(v *intercept.Volume, b []byte, off int64) error {
	err := v.Inspect(b, off)
	if err == nil {
		return nil
	}

	for block := range slices.Chunk(b, leaf.BlockSize) {
		if v.Inspect(block, off) == nil {
			err = nil
		} else {
			clear(block)
		}
		off += leaf.BlockSize
	}

	return err
}
