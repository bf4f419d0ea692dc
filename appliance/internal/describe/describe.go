package describe

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/monitor/nodehealth"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Cluster converts the cluster's status: its nodes, leader and faults.
func Cluster(st *rpc.StatusReply) api.Cluster {
	c := api.Cluster{
		ID:      UUID(st.GetCluster()),
		Leader:  st.GetLeader(),
		Applied: st.GetAppliedIndex(),
		Faults:  nodehealth.Faults(st),
	}

	c.MinimumRetention.Days = st.GetMinimumDays()

	for _, n := range st.GetNodes() {
		c.Nodes = append(c.Nodes, api.Node{
			Name:      n.GetName(),
			ID:        n.GetId(),
			Address:   n.GetAddress(),
			Voter:     n.GetVoter(),
			Leader:    n.GetLeader(),
			Reachable: n.GetReachable(),
			Packs:     n.GetPacks(),
			PackBytes: n.GetPackBytes(),
			Error:     plainError(n.GetError()),
			DiskBytes: n.GetDiskBytes(),
			FreeBytes: n.GetFreeBytes(),
		})
	}

	return c
}

// plainError strips gRPC's wrapping from the text of a connection error between nodes.
func plainError(text string) string {
	if _, description, found := strings.CutLast(text, "desc = "); found {
		text = strings.Trim(description, `"`)
	}
	return strings.TrimPrefix(text, "transport: Error while dialing: ")
}

// UUID formats the bytes of a UUID. It returns "" if they are malformed.
func UUID(b []byte) string {
	u, err := rpc.ToUUID(b)
	if err != nil {
		return ""
	}
	return u.String()
}

// RPCPoint converts a point of an rpc message. It returns the zero point if the message is
// malformed.
func RPCPoint(m *rpc.Point) api.Point {
	p, err := rpc.ToPoint(m)
	if err != nil {
		return api.Point{}
	}
	return Point(p)
}

// Point converts a recovery point.
func Point(p ident.Point) api.Point {
	if p.IsZero() {
		return api.Point{}
	}
	return api.Point{Timeline: p.Timeline.String(), End: uint64(p.End), Digest: p.Digest.String()}
}

// DiskReport converts the result of verifying the disk d.
func DiskReport(d api.Disk, r *rpc.VerifyDiskReply) api.DiskReport {
	out := api.DiskReport{
		Disk:    d,
		Point:   RPCPoint(r.GetPoint()),
		Checked: int64(r.GetBlocks()) * 4096,
		Differ:  extentRanges(r.GetDifferences()),
		Want:    fmt.Sprintf("%x", r.GetStateHashWant()),
		Got:     fmt.Sprintf("%x", r.GetStateHashGot()),
	}
	out.Equal = len(out.Differ) == 0 && out.Want == out.Got
	return out
}

// Disks converts disk statuses. A disk is marked as behind if it is not at its group's newest
// point. Only the time of that point is known.
func Disks(disks []*rpc.DiskStatus, st *rpc.StatusReply) []api.Disk {
	groups := make(map[string]*rpc.GroupStatus)
	for _, g := range st.GetGroups() {
		groups[string(g.GetGroup())] = g
	}

	out := make([]api.Disk, 0, len(disks))
	for _, d := range disks {
		disk := Disk(d)
		g := groups[string(d.GetDisk().GetGroup())]
		head := RPCPoint(g.GetHead())
		disk.Behind = head != api.Point{} && head != disk.Point
		if head != (api.Point{}) && !disk.Behind {
			disk.Point.Time = Time(g.GetHeadTime())
		}
		out = append(out, disk)
	}

	return out
}

// Disk converts the status of a standby disk.
func Disk(d *rpc.DiskStatus) api.Disk {
	spec := d.GetDisk()
	out := api.Disk{
		ID:       UUID(spec.GetId()),
		Volume:   spec.GetVolumeName(),
		VolumeID: UUID(spec.GetVolume()),
		Kind:     spec.GetKind(),
		GroupID:  UUID(spec.GetGroup()),
		Place:    spec.GetPlace(),
		Node:     spec.GetNode(),
		Policy:   spec.GetPolicy(),
		State:    d.GetState(),
		Point:    RPCPoint(d.GetPoint()),
		Error:    d.GetError(),
		Applied:  d.GetAppliedBytes(),
		Change:   d.GetChangeBytes(),
		Changed:  d.GetChangedBytes(),
		Took:     float64(d.GetLastChangeMs()) / 1000,
	}

	if at := d.GetComparedTime(); at != 0 {
		out.Compared = time.Unix(0, at)
	}

	out.Conflict, out.Lost = extentRanges(d.GetConflicts()), extentRanges(d.GetLost())
	if out.Error == "" {
		out.Error = out.LostText()
	}
	return out
}

// extentRanges converts a list of extents.
func extentRanges(list []*rpc.Extent) []api.Range {
	var out []api.Range
	for _, e := range list {
		out = append(out, api.Range{Off: e.GetOffset(), Len: e.GetLength()})
	}
	return out
}

// GroupName returns GATEWAY/NAME, the name of a cluster's group in commands.
func GroupName(g *rpc.GroupStatus) string { return g.GetGatewayName() + "/" + g.GetName() }

// FailedOver reports whether a group was failed over, and no gateway has taken it since.
func FailedOver(g *rpc.GroupStatus) bool {
	id, err := rpc.ToUUID(g.GetGroup())
	holder := chain.FailedOver(ident.GroupID{UUID: id})
	return err == nil && bytes.Equal(g.GetGateway(), holder[:])
}

// HandedOver reports whether a group was handed over, and no gateway has taken it since.
func HandedOver(g *rpc.GroupStatus) bool {
	head, headErr := rpc.ToPoint(g.GetHead())
	holder, holderErr := rpc.ToUUID(g.GetGateway())
	return headErr == nil && holderErr == nil && chain.HandedOver(head, holder)
}

// DescribeRelocation returns what a provider knows about a group that was cut over or failed over.
// It returns nil while a gateway holds the group.
func DescribeRelocation(g *rpc.GroupStatus) *api.Elsewhere {
	if !HasLeft(g) {
		return nil
	}
	return Relocation(g)
}

// Relocation is like DescribeRelocation for a group that is known to have left its home.
func Relocation(g *rpc.GroupStatus) *api.Elsewhere {
	e := &api.Elsewhere{From: GroupName(g), FailedOver: FailedOver(g) || Adopted(g)}
	e.Node = g.GetMachine().GetLive().GetNode()
	e.Handover = HandedOver(g)
	if Served(g) {
		e.From = HomeName(g)
	}
	if m := g.GetMachine(); m.GetKind() != "" {
		e.Machine, e.VM = m.GetName(), m.GetKind() == api.SourceVM && e.FailedOver
	}
	return e
}

// Kept returns how far back a group's points reach, or nil if the provider does not report that.
func Kept(g *rpc.GroupStatus) *api.Kept {
	k := g.GetKept()
	if k == nil {
		return nil
	}

	out := &api.Kept{
		LockDays:     k.GetLockDays(),
		LockedPoints: k.GetLockedPoints(),
		GrowthBytes:  int64(k.GetGrowth()),
		MinimumDays:  k.GetMinimumDays(),
	}

	if r := k.GetRefused(); r != nil {
		out.Refused = api.RefusedDeletion{
			Gateway: r.GetGateway(),
			Action:  r.GetAction(),
			Time:    time.Unix(0, r.GetTime()),
		}
	}

	if k.GetOldest() != 0 {
		out.Oldest = time.Unix(0, k.GetOldest())
	}

	out.JournalSince = Time(k.GetJournalSince())
	out.JournalBytes = int64(k.GetJournalBytes())
	for _, loss := range k.GetJournalLosses() {
		if ShortensJournal(loss) && Time(loss.GetTime()).After(out.JournalLoss.Time) {
			out.JournalLoss = JournalLoss(loss)
		}
	}

	if len(g.GetVolumes()) == 0 {
		return out
	}

	command := "weir snapshot retention " + shell.Word(g.GetVolumes()[0].GetName())
	switch {
	case k.GetOldDefault():
		out.Note = api.Step(fmt.Sprintf("only the newest %d points are kept; a week of them may take %s more",
			g.GetKeepLast(), humanize.IBytes(2*g.GetHeldBytes())), command+" --default")
	case k.GetAdopted() && time.Since(out.Oldest) < 7*24*time.Hour:
		out.Note = api.Step("since the upgrade a week of points is kept; to go back",
			fmt.Sprintf("%s --keep-last %d --keep-minutely 0 --keep-hourly 0 --keep-daily 0", command, raftstore.DefaultKeepLast))
	}

	return out
}

// Quota returns a group's quota and usage.
func Quota(g *rpc.GroupStatus) *api.Quota {
	q := &api.Quota{
		Group: g.GetName(),
		Bytes: int64(min(g.GetQuotaBytes(), math.MaxInt64)),
		Held:  int64(min(g.GetHeldBytes(), math.MaxInt64)),
	}
	q.Full = q.Bytes > 0 && q.Held >= q.Bytes
	return q
}

// Snapshot converts a recovery point of the named group. head says that it is the group's newest.
func Snapshot(group string, p *rpc.PointInfo, head bool) api.Snapshot {
	out := api.Snapshot{
		Group:     group,
		GroupID:   UUID(p.GetPoint().GetGroup()),
		Name:      p.GetName(),
		Point:     RPCPoint(p.GetPoint()),
		Number:    p.GetNumber(),
		Verified:  p.GetVerified(),
		Lost:      p.GetLost(),
		Stalled:   p.GetStalled(),
		Damaged:   p.GetDamaged(),
		PackBytes: p.GetPackBytes(),
		KeptBy:    "rule",
	}

	if p.GetTime() != 0 {
		out.Time = time.Unix(0, p.GetTime())
	}
	if left := p.GetLockedSeconds(); left > 0 {
		out.LockedUntil = time.Now().Add(time.Duration(left) * time.Second).Truncate(time.Minute)
	}

	switch {
	case out.Name != "":
		out.KeptBy = "name"
	case head:
		out.KeptBy = "head"
	}

	for _, v := range p.GetVolumes() {
		out.Volumes = append(out.Volumes, api.SnapshotVolume{
			Name:  v.GetName(),
			ID:    UUID(v.GetVolume()),
			Size:  v.GetSize(),
			State: fmt.Sprintf("%x", v.GetStateHash()),
			Keyed: v.GetScheme() != nil,
		})
	}

	return out
}

// Counts converts the per-class counts of a point. The provider does not store which encodings were
// used.
func Counts(counts codec.ClassCounts) []api.ChunkCount {
	var out []api.ChunkCount
	for i, n := range counts {
		if n.Chunks > 0 {
			out = append(out, api.ChunkCount{
				Class:     classify.Class(i).String(),
				Encoding:  "all",
				Chunks:    n.Chunks,
				Bytes:     n.HostBytes,
				WireBytes: n.WireBytes,
			})
		}
	}

	return out
}

// ClassCounts extracts the per-class counters of a volume at a point.
func ClassCounts(m *rpc.VolumeState) codec.ClassCounts {
	var out codec.ClassCounts
	for i, n := range m.GetClasses() {
		if i < len(out) {
			out[i] = codec.ClassCount{
				Chunks:     n.GetChunks(),
				HostBytes:  n.GetHostBytes(),
				WireBytes:  n.GetWireBytes(),
				ShareBytes: n.GetShareBytes(),
			}
		}
	}

	return out
}

// Volumes returns the volumes of all groups as a provider knows them.
func Volumes(st *rpc.StatusReply) (volumes []api.Volume) {
	for _, g := range st.GetGroups() {
		for _, v := range g.GetVolumes() {
			volumes = append(volumes, api.Volume{
				Name:      v.GetName(),
				ID:        UUID(v.GetVolume()),
				Group:     g.GetName(),
				GroupID:   UUID(g.GetGroup()),
				Size:      v.GetSize(),
				BlockSize: int(v.GetBlockSize()),
				State:     fmt.Sprintf("%x", v.GetStateHash()),
				Chunks:    Counts(ClassCounts(v)),
			})
		}
	}

	return volumes
}

// Group returns a group as a provider knows it, without its Recovery.
func Group(g *rpc.GroupStatus, now time.Time) api.Group {
	out := api.Group{
		Name:        g.GetName(),
		ID:          UUID(g.GetGroup()),
		Replication: "on",
		Committed:   RPCPoint(g.GetHead()),
		Error:       g.GetIngestError(),
		Quota:       Quota(g),
		Kept:        Kept(g),
	}

	out.Timeline, out.Elsewhere = out.Committed.Timeline, DescribeRelocation(g)
	NameMachine(&out, g.GetMachine())
	describeContact(&out, g, now)

	if g.GetContact().GetPolicy().GetMigrating() && out.Elsewhere == nil {
		out.Migration = "following"
	}

	for _, v := range g.GetVolumes() {
		out.Volumes = append(out.Volumes, v.GetName())
		if Exempt(g, v) {
			out.Standby.Except = append(out.Standby.Except, v.GetName())
		}
	}

	out.Standby.Mode = api.StandbyAuto
	if mode := g.GetContact().GetPolicy().GetStandby(); mode == api.StandbyRequired || mode == api.StandbyNone {
		out.Standby.Mode = mode
	}
	return out
}

// describeContact adds to a provider's view of a group when its gateway was last online, and the
// lag that follows from that.
func describeContact(out *api.Group, g *rpc.GroupStatus, now time.Time) {
	m := cmp.Or(g.GetContact(), &rpc.Contact{State: api.GatewayUnknown})
	unheard := time.Duration(m.GetAgeMs()) * time.Millisecond
	c := &api.GatewayContact{
		Name:           g.GetGatewayName(),
		State:          m.GetState(),
		UnheardSeconds: unheard.Seconds(),
		Retired:        m.GetPolicy().GetRetired(),
	}

	out.Gateway = c
	if Served(g) {
		c.Home = HomeName(g)
	}
	if m.AgeMs != nil {
		c.Heard = now.Add(-unheard)
	}

	if at := g.GetHeadTime(); at != 0 {
		out.Committed.Time = time.Unix(0, at)
		c.PointAgeSeconds = max(now.Sub(out.Committed.Time).Seconds(), 0)
	}

	lag := float64(m.GetLagMs()) / 1000
	if lag == 0 && g.GetMachine().GetKind() != "" { // a machine writes whether or not its gateway knows of a round
		lag = max(c.PointAgeSeconds-c.UnheardSeconds, 0.001)
	}

	lag = max(lag, StalledLag(g, now.Add(-unheard)).Seconds())
	if m.LagMs != nil {
		c.LagSeconds = &lag
	}

	switch {
	case m.LagMs == nil || c.State == api.GatewayMoved:
		out.LagUnknown, out.LagSeconds = true, c.PointAgeSeconds
	case c.Current(), c.State == api.GatewayStopped && lag == 0:
		out.LagSeconds = lag
	default: // hosts may still be writing to an unreachable gateway, unless it was stopped
		out.LagUnknown, out.LagSeconds = c.State != api.GatewayStopped, lag+c.UnheardSeconds
	}
}
