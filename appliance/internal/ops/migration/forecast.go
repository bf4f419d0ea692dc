package migration

import (
	"os"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/group"
	"github.com/weirstor/weir/appliance/migrate"
	"github.com/weirstor/weir/replicate/rpc"
)

// forecast says how long a move will take, from what it sees at each look at the cluster. Safe for concurrent use.
type forecast struct {
	g *group.Group

	mu      sync.Mutex
	sending migrate.Pace // first syncs of all volumes together
	epochs  migrate.Seen // on their way, with what hosts wrote in them; those that had a piece of a first sync left out
	epoch   time.Time    // when the latest ended
	syncing bool         // a first sync was under way at the latest look
	calls   migrate.Seen // until the cluster answers
	disks   map[string]*diskForecast
}

// diskForecast is what was seen of one disk.
type diskForecast struct {
	change migrate.Pace // under way
	total  int64        // bytes of it; 0: none is, or it is not known yet
	left   int64
	took   migrate.Seen // of changes that are done, the first left out: it wrote the whole disk
	point  string       // that the latest of them led to; empty: the disk shows none
}

func newForecast(g *group.Group) *forecast {
	return &forecast{g: g, disks: map[string]*diskForecast{}}
}

// sample notes how far everything is.
func (f *forecast) sample() {
	now := time.Now()
	total, left := f.firstSyncs()
	_, disks, err := f.g.Cluster.LatestOf(f.g.Path.ID())
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sending.Note(now, left)
	if f.g.Shipper != nil {
		if last := f.g.Shipper.Stages().Last; !last.Ended.Equal(f.epoch) {
			f.epoch = last.Ended
			if total == 0 && !f.syncing {
				f.epochs.Note(last.Times.Busy(), last.HostBytes)
			}
		}
		f.syncing = total > 0
	}
	if err != nil {
		return
	}
	f.calls.Note(f.g.Cluster.ResponseTime(), 0)
	seen := map[string]*diskForecast{}
	for _, d := range disks {
		id := describe.UUID(d.GetDisk().GetId())
		if seen[id] = f.disks[id]; seen[id] == nil {
			seen[id] = &diskForecast{}
		}
		seen[id].sample(now, d)
	}
	f.disks = seen
}

func (d *diskForecast) sample(now time.Time, st *rpc.DiskStatus) {
	d.total, d.left = int64(st.GetChangeBytes()), int64(st.GetChangeBytes()-st.GetChangedBytes())
	if d.total > 0 {
		d.change.Note(now, d.left)
	}
	point := ""
	if p, err := rpc.ToPoint(st.GetPoint()); err == nil && !p.IsZero() {
		point = p.String()
	}
	if d.point != "" && point != d.point && st.GetLastChangeMs() > 0 {
		d.took.Note(time.Duration(st.GetLastChangeMs())*time.Millisecond, 0)
	}
	d.point = point
}

// firstSyncs is how many bytes of all volumes the provider is to get, and did not get yet.
func (f *forecast) firstSyncs() (total, left int64) {
	for _, v := range f.g.Path.Volumes() {
		if s, going := v.FirstSync(); going {
			total, left = total+s.Total, left+s.Left
		}
	}
	return total, left
}

// plans returns what is left until the destination of a migration follows, or how long a cutover would take once it does.
func (f *forecast) plans(m *migrate.Migration, disks []api.MigrationDisk) (sync, cutover *api.MigrationPlan) {
	total, left := f.firstSyncs()
	f.mu.Lock()
	defer f.mu.Unlock()
	now := time.Now()
	if total > 0 {
		f.sending.Note(now, left) // at the latest look there may have been nothing to send
		sync = planOf(api.MigrationPart{Part: "sending", Done: total - left, Total: total, Time: estimateOf(f.sending.Left(now))})
		if len(m.Disks) > 0 {
			add(sync, api.MigrationPart{Part: "disks"})
		}
		return sync, nil
	}
	if first, ok := f.firstWrites(now, disks); ok {
		return planOf(first), nil
	}
	return nil, f.cutover(now, m)
}

// firstWrites is how far disks are that show no point yet; false: all do.
func (f *forecast) firstWrites(now time.Time, disks []api.MigrationDisk) (out api.MigrationPart, ok bool) {
	out = api.MigrationPart{Part: "disks"}
	left := migrate.Span{Known: true}
	for _, d := range disks {
		have := f.disks[d.ID]
		switch {
		case d.Point.End > 0:
		case have == nil || have.total == 0:
			ok, left = true, migrate.Span{}
		default:
			ok, left = true, left.Beside(have.change.Left(now))
			out.Done, out.Total = out.Done+have.total-have.left, out.Total+have.total
		}
	}
	out.Time = estimateOf(left)
	return out, ok
}

// Calls that a cutover makes one after the other: for comparing and fencing, and for each disk or volume that it lets go or serves. An
// epoch in which next to nothing was written, of which none was seen yet, and a disk's change by it, count as some calls too.
const (
	cutoverCalls = 4
	callsForEach = 2
	callsOfEpoch = 3
)

// changeBytes is what a disk that follows writes at a time, about.
const changeBytes = 64 << 20

// cutover is how long writes would wait, and for what; and, not in the sum, what is done before and beside it.
func (f *forecast) cutover(now time.Time, m *migrate.Migration) *api.MigrationPlan {
	disks, each := migrate.Span{Known: true}, len(m.Disks)
	for _, d := range m.Disks {
		if have := f.disks[d.ID]; have != nil {
			disks = disks.Beside(f.follow(now, have))
		}
	}
	if m.Clone != nil {
		each = len(m.Clone.Places)
	}
	waiting := Of(f.g).waiting().Bytes
	commit := f.commit(waiting)
	draining := commit.Add(disks)
	last := max(drained, f.epochs.Span().Low) // what is left after the step drain takes as long
	commit, disks = commit.AtMost(last), disks.AtMost(last)
	out := planOf(api.MigrationPart{Part: "commit", Time: estimateOf(commit)})
	if len(m.Disks) > 0 {
		add(out, api.MigrationPart{Part: "disks", Time: estimateOf(disks)})
	}
	agreeing := f.calls.Span().Times(cutoverCalls + callsForEach*each)
	if len(m.Disks) == 0 { // which would have waited until the provider has taken the last epoch in; that takes about as long as sending it
		agreeing = agreeing.Add(commit)
	}
	add(out, api.MigrationPart{Part: "cluster", Time: estimateOf(agreeing)})
	out.Parts = slices.Insert(out.Parts, 0, api.MigrationPart{Part: "drain", Total: waiting, Time: estimateOf(draining)})
	for _, hook := range []struct {
		name string
		step migrate.Step
	}{{group.HookQuiesce, migrate.Quiesce}, {group.HookStart, migrate.Start}} {
		if _, err := os.Stat(f.g.Hooks.Path(hook.name)); err == nil {
			out.Parts = append(out.Parts, api.MigrationPart{Part: hook.name, Time: estimateOf(m.Took(hook.step))})
		}
	}
	return out
}

// follow is how long a disk takes to the next point, with the change that is under way.
func (f *forecast) follow(now time.Time, d *diskForecast) migrate.Span {
	out := d.took.Span()
	if !out.Known {
		out = f.calls.Span().Times(callsOfEpoch)
	}
	switch {
	case d.left > changeBytes:
		return out.Add(d.change.Left(now))
	case d.left > 0: // it is over before its rate is known
		return out.Times(2)
	}
	return out
}

// commit is how long it takes until the last epoch is committed, with what waits before it. It is not known what hosts' bytes take
// while none were committed.
func (f *forecast) commit(waiting int64) migrate.Span {
	backlog, known := f.epochs.For(waiting)
	out := f.epochs.Span()
	switch {
	case !known:
		return migrate.Span{}
	case !out.Known:
		out = f.calls.Span().Times(callsOfEpoch)
	}
	out.Low, out.High = max(out.Low, backlog/2), out.High+backlog
	return out
}

func planOf(p api.MigrationPart) *api.MigrationPlan {
	return &api.MigrationPlan{Time: p.Time, Parts: []api.MigrationPart{p}}
}

// add adds a part that comes after the others, and its time.
func add(plan *api.MigrationPlan, p api.MigrationPart) {
	plan.Parts = append(plan.Parts, p)
	plan.Time = plan.Time.Add(p.Time)
}

func estimateOf(s migrate.Span) api.Estimate {
	return api.Estimate{Known: s.Known, Low: s.Low.Seconds(), High: s.High.Seconds()}
}
