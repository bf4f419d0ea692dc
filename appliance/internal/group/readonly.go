package group

import (
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// divergence holds the reason why the group's history has diverged from the cluster's, or nil. It is safe for concurrent use.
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
}

// ErrMoved means that a group is read-only because it was cut over as planned.
var ErrMoved = errors.New("the group was cut over")

// divergenceKinds lists the reasons that persist until an operator decides, with their stored names. Connecting to the wrong cluster
// is not among them, because it ends when the gateway connects to the right one.
var divergenceKinds = []struct {
	kind string
	err  error
}{
	{"moved", ErrMoved}, {"taken", rpc.ErrStaleTerm}, {"owned", rpc.ErrOwned}, {"history", rpc.ErrHistory}, {"fork", rpc.ErrFork}, {"other", rpc.ErrOtherGroup},
}

// ReadOnlyOf returns the stored form of err, or nil if err does not persist.
func ReadOnlyOf(err error) *readOnly {
	for _, p := range divergenceKinds {
		if errors.Is(err, p.err) {
			return &readOnly{Kind: p.kind, Reason: err.Error()}
		}
	}
	return nil
}

// err is the inverse of ReadOnlyOf.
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

// fenceIfReadOnly keeps a group read-only after a restart, until an operator decides.
func (g *Group) fenceIfReadOnly() {
	if f := g.Record.Get(); f.ReadOnly != nil && g.act(f) == replicate.None {
		err := f.ReadOnly.err()
		g.Diverged.Set(err)
		g.Path.Fence(err)
		g.Event("error", "group.read_only", fmt.Sprintf("group %s is read-only: %v; %s", g.Name, err, divergenceAdvice(g.Name, err)))
	}
}

// shipperEnded reports a shipper that has ended by itself. If the histories have diverged, the group stays read-only until an
// operator decides. That also holds after a restart, unless the gateway merely connected to the wrong cluster.
func (g *Group) shipperEnded(err error) {
	if !errors.Is(g.Path.Err(), target.ErrFenced) {
		g.Event("error", "replication.stopped", "replication has stopped: "+err.Error())
		return
	}
	if known := g.Diverged.Get(); known != nil { // the reason has already been reported
		return
	}
	g.Diverged.Set(err)
	g.Event("error", "group.read_only", fmt.Sprintf("group %s is read-only: %v; %s", g.Name, err, divergenceAdvice(g.Name, err)))
	why := ReadOnlyOf(err)
	if why == nil {
		return
	}
	if err := g.Record.Change(func(f *Record) { f.Act, f.ReadOnly = ActNone, why }); err != nil {
		g.Event("error", "group.read_only", "that the group is read-only could not be recorded: "+err.Error())
	}
}

// divergenceAdvice lists the operator's options for a group whose history has diverged.
func divergenceAdvice(group string, err error) string {
	name := api.GroupArgument(group)
	switch {
	case errors.Is(err, ErrMoved):
		return "if its cutover is not finished: weir migrate cutover; else " + api.MovedAction
	case errors.Is(err, rpc.ErrForeign):
		return "give the gateway the --providers of its own cluster; or, to move to this one: weir group overwrite" + name
	case errors.Is(err, rpc.ErrOtherGroup):
		return "this folder is new and the cluster holds the old content: weir group restore" + name + " fetches it, weir group overwrite" + name + " begins a new group beside it"
	case errors.Is(err, rpc.ErrHistory), errors.Is(err, rpc.ErrFork):
		return "decide which side is right: weir group restore" + name + " fills this gateway from the cluster, weir group overwrite" + name + " makes this gateway's content the next point"
	}
	return "if the other gateway is gone: weir group takeover" + name + " when nothing was written through it, weir group restore" + name + " to go on from its last point"
}
