package migration

import (
	"os"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/migration/migrate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/replicate/stages"
)

// forecast estimates how long a migration will take, from samples taken at each poll of the
// cluster. It is safe for concurrent use.
type forecast struct {
	g *group.Group

	mu      sync.Mutex
	sending migrate.RateMeter       // first syncs of all volumes together
	epochs  migrate.RecentDurations // duration and host bytes of recent epochs, excluding those with first-sync data
	work    migrate.RecentDurations // the same without the time on the link
	link    migrate.RecentDurations // time on the link and pack bytes of recent large epochs
	epoch   time.Time               // when the latest epoch ended
	syncing bool                    // a first sync was running at the latest sample
	calls   migrate.RecentDurations // response times of the cluster
	disks   map[string]*diskForecast
}

// diskForecast holds the samples of one disk.
type diskForecast struct {
	change migrate.RateMeter // pace of the running update
	total  int64             // size of the running update in bytes; 0 if there is none or it is unknown
	left   int64
	took   migrate.RecentDurations // durations of finished updates, except the first, which wrote the whole disk
	point  string                  // the disk's current point; empty if it has none
}

func newForecast(g *group.Group) *forecast {
	return &forecast{g: g, disks: map[string]*diskForecast{}}
}

// sample records the current progress of first syncs, epochs and disks.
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
			f.noteEpoch(last, total > 0 || f.syncing)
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

// noteEpoch records a committed epoch. One with first-sync data only shows the rate of the link.
func (f *forecast) noteEpoch(e stages.Epoch, firstSync bool) {
	if e.LinkTime() > 0 {
		f.link.Note(e.LinkTime(), e.PackBytes)
	}
	if !firstSync {
		f.epochs.Note(e.Times.Busy(), e.HostBytes)
		f.work.Note(e.Times.Busy()-e.LinkTime(), e.HostBytes)
	}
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

// firstSyncs returns the total and remaining bytes of all running first syncs.
func (f *forecast) firstSyncs() (total, left int64) {
	for _, v := range f.g.Path.Volumes() {
		if s, going := v.FirstSyncProgress(); going {
			total, left = total+s.Total, left+s.Left
		}
	}
	return total, left
}

// sendingTime estimates the rest of the first syncs. The meter alone would count empty space like
// data. f.mu must be held.
func (f *forecast) sendingTime(now time.Time) migrate.Span {
	metered := f.sending.Remaining(now)
	var seconds float64
	for _, v := range f.g.Path.Volumes() {
		s, going := v.FirstSyncProgress()
		if going && s.SecondsLeft == 0 { // it waits for its turn, or has sent no data yet
			return metered
		}
		seconds += s.SecondsLeft
	}

	if !metered.Known { // the sync has stalled
		return metered
	}

	likely := time.Duration(seconds * float64(time.Second))
	return migrate.Span{Known: true, Low: likely * 2 / 3, High: likely * 3 / 2}
}

// plans estimates the time until the destination is in sync or, once it is, the duration of a
// cutover.
func (f *forecast) plans(m *migrate.Migration, disks []api.MigrationDisk) (sync, cutover *api.MigrationPlan) {
	total, left := f.firstSyncs()
	f.mu.Lock()
	defer f.mu.Unlock()

	now := time.Now()
	if total > 0 {
		f.sending.Note(now, left) // the first sync may have started since the latest sample
		sync = planOf(api.MigrationPart{
			Part:  "sending",
			Done:  total - left,
			Total: total,
			Time:  estimateOf(f.sendingTime(now)),
		})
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

// firstWrites returns the progress of the disks that have no point yet. ok is false if all disks
// have one.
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
			ok, left = true, left.Concurrent(have.change.Remaining(now))
			out.Done, out.Total = out.Done+have.total-have.left, out.Total+have.total
		}
	}

	out.Time = estimateOf(left)
	return out, ok
}

// The numbers of sequential cluster calls in a cutover: for verifying and fencing, and for each
// disk or volume that it detaches or serves. Until an epoch or a disk update has been measured, a
// nearly empty one is estimated as callsOfEpoch calls.
const (
	cutoverCalls = 4
	callsForEach = 2
	callsOfEpoch = 3
)

// changeBytes is roughly how much a standby disk writes at a time.
const changeBytes = 64 << 20

// cutover estimates how long writes would be held, by part. It also lists the drain and the hooks,
// which are not included in the total.
func (f *forecast) cutover(now time.Time, m *migrate.Migration) *api.MigrationPlan {
	disks, each := migrate.Span{Known: true}, len(m.Disks)
	for _, d := range m.Disks {
		if have := f.disks[d.ID]; have != nil {
			disks = disks.Concurrent(f.follow(now, have))
		}
	}

	if m.Clone != nil {
		each = len(m.Clone.Places)
	}

	waiting := Of(f.g).waiting()
	commit := f.commit(waiting)
	draining := commit.Add(disks)

	last := max(drained, f.epochs.Span().Low) // the drain step leaves a backlog of at most this duration
	commit, disks = commit.AtMost(last), disks.AtMost(last)
	out := planOf(api.MigrationPart{Part: "commit", Time: estimateOf(commit)})
	if len(m.Disks) > 0 {
		add(out, api.MigrationPart{Part: "disks", Time: estimateOf(disks)})
	}

	agreeing := f.calls.Span().Times(cutoverCalls + callsForEach*each)
	if len(m.Disks) == 0 { // without disks, the cutover waits for the last epoch to be ingested, which takes about as long as sending it
		agreeing = agreeing.Add(commit)
	}

	add(out, api.MigrationPart{Part: "cluster", Time: estimateOf(agreeing)})
	out.Parts = slices.Insert(out.Parts, 0, api.MigrationPart{
		Part:  "drain",
		Total: waiting.Bytes,
		Time:  estimateOf(draining),
	})

	for _, hook := range []struct {
		name string
		step migrate.Step
	}{{group.HookQuiesce, migrate.Quiesce}, {group.HookStart, migrate.Start}} {
		if _, err := os.Stat(f.g.Hooks.Path(hook.name)); err == nil {
			out.Parts = append(out.Parts, api.MigrationPart{Part: hook.name, Time: estimateOf(m.StepDuration(hook.step))})
		}
	}

	return out
}

// follow estimates how long a disk needs to reach the next point, including its running update.
func (f *forecast) follow(now time.Time, d *diskForecast) migrate.Span {
	out := d.took.Span()
	if !out.Known {
		out = f.calls.Span().Times(callsOfEpoch)
	}
	switch {
	case d.left > changeBytes:
		return out.Add(d.change.Remaining(now))
	case d.left > 0: // a small update ends before its rate is known
		return out.Times(2)
	}
	return out
}

// commit estimates how long committing the backlog and the last epoch takes. The estimate is
// unknown if there is a backlog and no host bytes have been committed yet.
func (f *forecast) commit(waiting api.MigrationLag) migrate.Span {
	backlog, known := f.work.For(waiting.Bytes)
	if sending, measured := f.link.For(waiting.ExpectedBytes); measured {
		backlog += sending
	}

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

// add appends a part to plan, and adds its time to the total.
func add(plan *api.MigrationPlan, p api.MigrationPart) {
	plan.Parts = append(plan.Parts, p)
	plan.Time = plan.Time.Add(p.Time)
}

func estimateOf(s migrate.Span) api.Estimate {
	return api.Estimate{Known: s.Known, Low: s.Low.Seconds(), High: s.High.Seconds()}
}
