package group

import (
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

// divergence holds the reason why the group's history has diverged from the cluster's, or nil. It
// is safe for concurrent use.
type divergence struct {
	mu  sync.Mutex
	err error
}

func (p *divergence) Set(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.err = err
}

func (p *divergence) Get() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.err
}

// readOnly is the stored reason why a group is read-only.
type readOnly struct {
	Kind   string `json:"kind"` // a name from divergenceKinds
	Reason string `json:"reason"`

	Outdated bool `json:"outdated,omitempty"` // after a cutover: another gateway may serve the group
}

// ErrMoved means that a group is read-only because it was cut over as planned.
var ErrMoved = errors.New("the group was cut over")

// divergenceKinds lists the reasons that persist until an operator decides, with their stored
// names. Connecting to the wrong cluster is not among them, because it ends when the gateway
// connects to the right one.
var divergenceKinds = []struct {
	kind string
	err  error
}{
	{"moved", ErrMoved}, {"failed-over", errFailedOver},
	{"taken", rpc.ErrStaleTerm}, {"owned", rpc.ErrOwned}, {"history", rpc.ErrHistory}, {"fork", rpc.ErrFork}, {"other", rpc.ErrOtherGroup},
}

// readOnlyOf returns the stored form of err, or nil if err does not persist.
func readOnlyOf(err error) *readOnly {
	for _, p := range divergenceKinds {
		if errors.Is(err, p.err) {
			return &readOnly{Kind: p.kind, Reason: err.Error()}
		}
	}
	return nil
}

// err is the inverse of readOnlyOf.
func (r *readOnly) err() error {
	for _, p := range divergenceKinds {
		if p.kind == r.Kind {
			return &rememberedError{r.Reason, p.err}
		}
	}
	return errors.New(r.Reason)
}

// rememberedError is a reason that an earlier process found.
type rememberedError struct {
	text string
	kind error
}

func (e *rememberedError) Error() string { return e.text + " (found in an earlier run)" }

func (e *rememberedError) Unwrap() error { return e.kind }

// Diverge fences the group for a reason that ends only with a decision or another cluster. If
// another gateway may serve the volumes, hosts cannot read them either, because they would take
// both for the same disk. After a cutover, that needs MarkOutdated.
func (g *Group) Diverge(reason error) {
	unknownToCluster := errors.Is(reason, rpc.ErrOtherGroup) || errors.Is(reason, rpc.ErrForeign)
	if !unknownToCluster && !errors.Is(reason, ErrMoved) {
		g.Path.MarkOutdated() // first, because a waiting login continues when the reason is set
	}
	g.Diverged.Set(reason)
	g.Path.Fence(reason)
}

// fenceIfReadOnly keeps a group read-only after a restart, until an operator decides.
func (g *Group) fenceIfReadOnly() {
	if f := g.Record.Get(); f.ReadOnly != nil && g.act(f) == replicate.None {
		err := f.ReadOnly.err()
		g.Diverge(err)
		if f.markedOutdated() {
			g.Path.MarkOutdated()
		}
		level := "error"
		if errors.Is(err, ErrMoved) { // the migration reports a cutover that is not finished
			level = "info"
		}
		g.Event(level, "group.read_only", fmt.Sprintf("group %s is read-only: %v", g.Name, err))
	}
}

// shipperEnded reports a shipper that has ended by itself. If the histories have diverged, the
// group stays read-only until an operator decides. That also holds after a restart, unless the
// gateway merely connected to the wrong cluster.
func (g *Group) shipperEnded(err error) {
	if !errors.Is(g.Path.Err(), target.ErrFenced) {
		g.Event("error", "replication.stopped", "replication has stopped: "+err.Error())
		return
	}
	g.fenceTaken(err)
}

// fenceTaken makes the group read-only, and records and reports the reason, unless one is known
// already.
func (g *Group) fenceTaken(err error) {
	if g.Diverged.Get() != nil {
		return
	}
	g.Diverge(err)
	g.Event("error", "group.read_only", fmt.Sprintf("group %s is read-only: %v", g.Name, err))
	if err := g.RecordReadOnly(err); err != nil {
		g.Event("error", "group.read_only", "cannot record that the group is read-only: "+err.Error())
	}
}

// RecordReadOnly stores why the group is read-only, and ends the decision with which it was opened.
// It does nothing for a reason that does not persist.
func (g *Group) RecordReadOnly(reason error) error {
	why := readOnlyOf(reason)
	if why == nil {
		return nil
	}

	if g.Proc.Config.Takeover && errors.Is(reason, rpc.ErrStaleTerm) {
		if seen, _, _ := g.Cluster.LatestOf(g.Path.ID()); describe.FailoverTerm(seen) != 0 {
			why = readOnlyOf(errFailedOver)
		}
	}

	return g.Record.Change(func(f *Record) {
		why.Outdated = errors.Is(reason, ErrMoved) && f.markedOutdated() // a repeated fence keeps the mark
		f.ReadOnly = why
		if !g.superseded(f) {
			f.Act = ActNone
		}
	})
}

// readOnlyHealth explains why a group with a diverged history is read-only. The chain of errors
// stays in the group's Error.
func (g *Group) readOnlyHealth(err error) api.Health {
	why, action := g.explainReadOnly(err)
	for _, op := range g.operations {
		if w, ok := op.(waiter); ok {
			if cause, advice := api.SplitObstacle(w.Waiting()); cause != "" {
				why, action = cause, advice
			}
		}
	}

	return api.Health{
		State:  api.HealthDegraded,
		Rule:   api.RuleReadOnly,
		Reason: "the group is read-only: " + why,
		Action: action,
	}
}

func (g *Group) explainReadOnly(err error) (why, action string) {
	why, action = err.Error(), g.divergenceAdvice(err)
	for _, kind := range []error{rpc.ErrHistory, rpc.ErrFork, rpc.ErrOtherGroup, rpc.ErrForeign} {
		if errors.Is(err, kind) {
			why = kind.Error()
		}
	}

	switch e := g.DescribeRelocation(); {
	case e != nil && e.FailedOver && e.Holder != "":
		duty := "protects its machine"
		if e.Machine == "" {
			duty = "serves its volumes"
		}
		why, action = "it was failed over, and gateway "+e.Holder+" "+duty, e.Action()
		if st, _, _ := g.Cluster.Latest(); e.Machine == "" {
			seen, _, _ := g.Cluster.LatestOf(g.Path.ID())
			if describe.ReturnsWithOthers(st.GetGroups(), seen) {
				home := describe.HomeGateway(seen)
				action = api.Step("to bring all volumes of "+home+" home, run on "+seen.GetMachine().GetLive().GetNode(),
					api.FailbackScope{Machine: home}.Command())
			}
		}
	case e != nil:
		why, action = "it was failed over, and "+e.Protection(), e.Action()
	case errors.Is(err, ErrMoved):
		why = "its cutover is not finished"
	case errors.Is(err, rpc.ErrStaleTerm), errors.Is(err, rpc.ErrOwned):
		why = "another gateway has taken over the group"
		if seen, _, _ := g.Cluster.LatestOf(g.Path.ID()); seen != nil && seen.GetGatewayName() != g.Proc.CertName {
			why = "gateway " + seen.GetGatewayName() + " has taken over the group"
			// A home gateway that is not online may be this one under its former name.
			if (hasReturnedHome(seen) || describe.Withheld(seen)) && seen.GetContact().GetState() == api.GatewayHeard {
				action = deleteOutdatedAdvice(g.Name, seen.GetGatewayName())
			} else if g.Protector() == nil && !hasReturnedHome(seen) {
				scope := api.FailbackScope{Machine: describe.GroupName(seen)}
				action = api.Steps(api.Step("to bring it back with all of its writes, run on a provider node and then here", scope.Command()), action)
			}
		}
	}

	return why, action
}

// hasReturnedHome reports whether a group of attached volumes has been at the standby site, and
// belongs to its home gateway again.
func hasReturnedHome(seen *rpc.GroupStatus) bool {
	record := seen.GetMachine()
	return record != nil && record.GetKind() == "" && record.GetHome().GetGateway() == seen.GetGatewayName()
}

// deleteOutdatedAdvice is for a gateway that had a group until its present home took it.
func deleteOutdatedAdvice(group, home string) string {
	return api.Steps(
		"the volumes are served at "+home+", and the copies here are outdated; "+
			"copy any unsent writes that you need, as runbooks/read-only.md describes",
		api.Step("to delete the outdated copies on this gateway afterwards, run", DeleteOutdatedCommand(group)))
}

// DeleteOutdatedCommand returns the command that removes a read-only group with its volumes.
func DeleteOutdatedCommand(group string) string {
	return shell.Join("weir", "group", "delete", group, "--yes")
}

// readOnlyError refuses an operation on a group whose history has diverged.
func (g *Group) readOnlyError(err error) error {
	return fmt.Errorf("%w: %w", api.ErrConflict, g.adviseReadOnly(err))
}

// SealError explains an error of Path.Seal. For a read-only group, it gives the reason and the
// advice of CheckWritable, but does not wrap api.ErrConflict, which would change the exit code of
// the commands that seal.
func (g *Group) SealError(err error) error {
	if reason := g.Diverged.Get(); reason != nil && errors.Is(err, target.ErrFenced) {
		return g.adviseReadOnly(reason)
	}
	return fmt.Errorf("sealing: %w", err)
}

// adviseReadOnly says why the group is read-only, and what to do. After a takeover, it gives the
// same reason as the status.
func (g *Group) adviseReadOnly(err error) error {
	if errors.Is(err, rpc.ErrStaleTerm) || errors.Is(err, rpc.ErrOwned) {
		why, action := g.explainReadOnly(err)
		return api.Advise(fmt.Errorf("group %s is read-only: %s", g.Name, why), "%s", action)
	}
	return api.Advise(fmt.Errorf("group %s is read-only: %w", g.Name, err), "%s", g.divergenceAdvice(err))
}

// divergenceAdvice lists the operator's options for a group whose history has diverged.
func (g *Group) divergenceAdvice(err error) string {
	quoted := api.GroupArgument(g.Name)
	switch {
	case errors.Is(err, ErrMoved):
		return api.Steps(api.Step("to finish its cutover, if that was interrupted", "weir migrate cutover"+quoted),
			api.Step("to bring it back with all that was written since", "weir group restore"+quoted+" --disk VOLUME=PATH"),
			api.Step("to return to the state at the cutover, and discard those writes", "weir group takeover"+quoted),
			api.Step("if another gateway has the group, run on a provider node", api.FailbackScope{Machine: g.fullName()}.Command()))
	case errors.Is(err, rpc.ErrForeign):
		return api.Step("start the gateway with the --providers of its own cluster; or, to move it to this cluster", "weir group overwrite"+quoted)
	case errors.Is(err, rpc.ErrOtherGroup):
		return api.Steps(api.Step("this data directory is new; to fetch the group's content from the cluster", "weir group restore"+quoted),
			api.Step("to start a new group beside the old one", "weir group overwrite"+quoted))
	case errors.Is(err, rpc.ErrHistory), errors.Is(err, rpc.ErrFork):
		return chooseSide(quoted)
	}

	return api.Steps(api.Step("if the other gateway is gone and nothing was written through it", "weir group takeover"+quoted),
		api.Step("to fetch the group into a second copy, and take it from the other gateway's hosts", "weir group restore"+quoted))
}

// chooseSide returns the advice for a gateway and a cluster whose contents differ. quoted is the
// result of api.GroupArgument.
func chooseSide(quoted string) string {
	return api.Steps(api.Step("if the cluster's content is right", "weir group restore"+quoted),
		api.Step("if this gateway's content is right", "weir group overwrite"+quoted))
}
