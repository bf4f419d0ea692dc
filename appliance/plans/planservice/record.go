package planservice

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/plans/planmove"
	"github.com/weirstor/weir/raftstore/meta"
)

// Limits of what Raft holds. A plan keeps the runs that are still needed, and further reports
// within both limits.
const (
	plansMax       = 64
	reportsMax     = 30
	reportBytesMax = 512 << 10
)

// planRecord is the document plan/NAME. Both kinds of document are specified in
// docs/dev/formats/recovery.md.
type planRecord struct {
	Plan     api.RecoveryPlan  `json:"plan"`
	Source   string            `json:"source"`
	GroupIDs map[string]string `json:"group_ids"` // by the name in the plan, which a failover to another gateway outdates
	Node     string            `json:"node"`
	Changed  time.Time         `json:"changed"`

	Readiness   api.Readiness   `json:"readiness"`
	DrillsSince time.Time       `json:"drills_since"` // the schedule has been served up to this time
	Starts      uint64          `json:"starts"`       // counts the runs that were started or reopened
	Stops       map[string]stop `json:"stops,omitempty"`

	ExcludedIDs map[string]string `json:"excluded_ids,omitempty"` // by the name in Plan.Exclude
	Basis       string            `json:"basis,omitempty"`        // the result of Service.basis for Readiness

	Temporary bool `json:"temporary,omitempty"` // CutoverVolumes has set it, and it ends with its move

	retired []string // IDs of the named groups that resolve has found to be retired
}

// stop is a request to end the run with a given ID.
type stop struct {
	Result string `json:"result"`
	Reason string `json:"reason"`
}

// runRecord is the document run/PLAN/ID.
type runRecord struct {
	api.Run
	Number uint64 `json:"number"` // planRecord.Starts when it was last started; it orders the runs without a clock

	// Of a failover or a move:
	Terms       map[string]uint64 `json:"terms,omitempty"` // the session term of each group that has left its gateway, by ID
	Fenced      bool              `json:"fenced,omitempty"`
	Force       bool              `json:"force,omitempty"`
	SkipCompare bool              `json:"skip_compare,omitempty"`
	Dir         string            `json:"dir,omitempty"`
	Restarted   []string          `json:"restarted,omitempty"` // IDs of the groups whose machines had run before, and keep their definitions

	Cutover *planmove.Record `json:"cutover,omitempty"` // of a move
}

func (r *runRecord) unfinished() bool { return r.State != api.RunDone }

func planKey(name string) string    { return meta.PlanKeyPrefix + name }
func runKey(plan, id string) string { return "run/" + plan + "/" + id }

// plan is a decoded plan with its runs, the newest first.
type plan struct {
	planRecord
	runs []*runRecord

	changed   []*runRecord // the runs that store.update writes
	unchecked []string     // IDs of the groups that resolve has added to the stored ones
}

// decodePlan returns nil if there is no such plan.
func decodePlan(docs meta.Plans, name string) (*plan, error) {
	text := docs.Get(planKey(name))
	if text == "" {
		return nil, nil
	}

	p := &plan{}
	if err := json.Unmarshal([]byte(text), &p.planRecord); err != nil {
		return nil, fmt.Errorf("the record of plan %s: %w", name, err)
	}

	for _, key := range docs.Keys(runKey(name, "")) {
		r := &runRecord{}
		if err := json.Unmarshal([]byte(docs.Get(key)), r); err != nil {
			return nil, fmt.Errorf("the record %s: %w", key, err)
		}
		p.runs = append(p.runs, r)
	}

	slices.SortFunc(p.runs, func(a, b *runRecord) int { return int(int64(b.Number - a.Number)) })
	return p, nil
}

func decodePlans(docs meta.Plans) (all []*plan, _ error) {
	for _, key := range docs.Keys(meta.PlanKeyPrefix) {
		p, err := decodePlan(docs, strings.TrimPrefix(key, meta.PlanKeyPrefix))
		if err != nil {
			return nil, err
		}
		all = append(all, p)
	}
	return all, nil
}

func (p *plan) name() string { return p.Plan.Name }

// newest returns the newest run that matches, or nil.
func (p *plan) newest(matches func(*runRecord) bool) *runRecord {
	if i := slices.IndexFunc(p.runs, matches); i >= 0 {
		return p.runs[i]
	}
	return nil
}

func (p *plan) run(id string) *runRecord {
	return p.newest(func(r *runRecord) bool { return r.ID == id })
}

func (p *plan) stopping(r *runRecord) bool { return p.Stops[r.ID] != stop{} }

// active returns the unfinished run that prevents another one at node. A run that another node has
// been asked to stop does not, because that node may be gone.
func (p *plan) active(node string) *runRecord {
	return p.newest(func(r *runRecord) bool { return r.unfinished() && (r.Node == node || !p.stopping(r)) })
}

func isDrillWithResult(r *runRecord) bool {
	return r.Kind == api.RunDrill && r.Result != "" && r.Result != api.ResultCancelled
}

// lastDrill ignores the drills of a selection, whose success must not hide the failure of another
// machine.
func (p *plan) lastDrill() *runRecord {
	return p.newest(func(r *runRecord) bool { return isDrillWithResult(r) && !r.Partial })
}

// lastRecovery returns the newest failover or move that was not abandoned before the fence.
func (p *plan) lastRecovery() *runRecord {
	return p.newest(func(r *runRecord) bool { return r.Kind != api.RunDrill && (r.unfinished() || len(r.Terms) > 0) })
}

// lastPassed returns the passed drill with the newest points. A later drill of older points does
// not replace it.
func (p *plan) lastPassed() (best *runRecord) {
	for _, r := range p.runs {
		if r.Kind == api.RunDrill && r.Result == api.ResultPassed && !r.Partial && (best == nil || newestPoint(r).After(newestPoint(best))) {
			best = r
		}
	}
	return best
}

func newestPoint(r *runRecord) (t time.Time) {
	for _, m := range r.Machines {
		if m.Point.Time.After(t) {
			t = m.Point.Time
		}
	}
	return t
}

// start records a new or reopened run as the newest.
func (p *plan) start(r *runRecord) {
	p.Starts++
	r.Number = p.Starts
	delete(p.Stops, r.ID)
	p.runs = slices.Insert(slices.DeleteFunc(p.runs, func(old *runRecord) bool { return old.ID == r.ID }), 0, r)
	p.changed = append(p.changed, r)
}

// requestStop asks a run's node to end it. A waiting move has no worker, and ends at once.
func (p *plan) requestStop(r *runRecord, why stop, now time.Time) {
	switch {
	case r.State == api.RunWaiting:
		r.end(why, now)
		p.changed = append(p.changed, r)
	case r.unfinished() && !p.stopping(r):
		if p.Stops == nil {
			p.Stops = map[string]stop{}
		}
		p.Stops[r.ID] = why
	}
}

// end gives a run that is stopped early its result. A drill still has to be cleaned up.
func (r *runRecord) end(why stop, now time.Time) {
	if r.Result == "" {
		r.Result, r.Error, r.Ended = why.Result, why.Reason, now
	}
	if r.State = api.RunDone; r.Kind == api.RunDrill {
		r.State = api.RunCleaning
	}
}

// prune drops the oldest reports that exceed the limits, and the stop requests that have been
// served. size returns a run's bytes.
func (p *plan) prune(size func(*runRecord) int) {
	needed := []*runRecord{p.lastDrill(), p.lastPassed(), p.lastRecovery()}
	for _, id := range p.GroupIDs { // the run by which a machine has last left is needed to start it again
		needed = append(needed, p.newest(func(r *runRecord) bool { return r.Terms[id] != 0 }))
	}

	count, bytes := 0, 0
	p.runs = slices.DeleteFunc(p.runs, func(r *runRecord) bool {
		count, bytes = count+1, bytes+size(r)
		return count > 1 && (count > reportsMax || bytes > reportBytesMax) && !r.unfinished() && !slices.Contains(needed, r)
	})

	for id := range p.Stops {
		if r := p.run(id); r == nil || !r.unfinished() {
			delete(p.Stops, id)
		}
	}
}
