package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// MakePoint creates a named point by calling seal, and waits until a node has verified it. If the
// nodes have to skip the point, MakePoint calls seal once more.
func (g *Group) MakePoint(ctx context.Context, name string, seal func(context.Context, string) (ident.Seq, error)) (api.Snapshot, error) {
	s, err := g.makePoint(ctx, name, seal)
	if errors.Is(err, errSnapshotLost) {
		return g.makePoint(ctx, name, seal)
	}
	return s, err
}

func (g *Group) makePoint(ctx context.Context, name string, seal func(context.Context, string) (ident.Seq, error)) (api.Snapshot, error) {
	release, err := g.PreparePoint(ctx, name)
	if err != nil {
		return api.Snapshot{}, err
	}
	end, err := seal(ctx, name)
	return g.AwaitPoint(ctx, name, end, err, release)
}

// PreparePoint checks that a point with this name can be created, and reserves the name until
// release is called.
func (g *Group) PreparePoint(ctx context.Context, name string) (release func(), err error) {
	if err := CheckPointName(name); err != nil {
		return nil, err
	}
	if g.Shared.Cloned(g.Path, name) {
		return nil, api.Advise(fmt.Errorf("%w: a clone is called %q", api.ErrConflict, name), "choose another name")
	}
	if release, err = g.ReservePointName(name); err != nil {
		return nil, err
	}

	if err := cmp.Or(g.CheckPointNameFree(ctx, g.Path.ID(), name), g.CheckFirstSync(g.Path.Volumes()...)); err != nil {
		release()
		return nil, err
	}

	return release, nil
}

// AwaitPoint waits until a sealed point is committed and verified. end and err are the results of
// the seal. It takes over calling release.
func (g *Group) AwaitPoint(ctx context.Context, name string, end ident.Seq, err error, release func()) (api.Snapshot, error) {
	defer func() { release() }()
	id := g.Path.ID()

	if errors.Is(err, intercept.ErrBusy) {
		if g.CutoverRunning() {
			return api.Snapshot{}, gate.Op{Kind: gate.Cutover}.Refusal(g.Name)
		}
		return api.Snapshot{}, gate.Op{Kind: gate.UnfinishedRevert}.Refusal(g.Name)
	}

	if err != nil && end == 0 {
		return api.Snapshot{}, g.SealError(err)
	}

	var p *rpc.PointInfo
	if err == nil {
		_, err = g.AwaitCommit(ctx, end, func(api.Progress) {})
	}
	if err == nil {
		p, err = cluster.FindPoint(ctx, g.Cluster.Calls, id.UUID[:], name)
	}
	if err == nil {
		err = g.awaitReadable(ctx, p)
	}
	if errors.Is(err, errSnapshotLost) {
		return api.Snapshot{}, err
	}

	if err != nil { // the point is sealed, so it will be committed even though the caller stops waiting
		g.late.follow(g, name, end, release)
		release = func() {}
		return api.Snapshot{}, api.Advise(err, "weir events shows whether snapshot %s is still created", name)
	}

	out := describe.Snapshot(g.Name, p, false)
	g.Event("info", "snapshot.created", fmt.Sprintf("snapshot %s was created at %s", name, api.TimeText(out.Time)))
	out.Expires = g.Expires(name, end)
	return out, nil
}

// ReservePointName prevents another point with the same name until release is called. The cluster
// learns a name only when its point is committed.
func (g *Group) ReservePointName(name string) (release func(), err error) {
	g.making.Lock()
	defer g.making.Unlock()

	if g.making.names[name] {
		return nil, api.Advise(fmt.Errorf("%w: snapshot %q is being created", api.ErrConflict, name), "choose another name, or wait for it")
	}
	if g.making.names == nil {
		g.making.names = make(map[string]bool)
	}

	g.making.names[name] = true
	return func() {
		g.making.Lock()
		defer g.making.Unlock()
		delete(g.making.names, name)
	}, nil
}

// CheckPointNameFree asks the cluster whether the group already has a point with the name, and
// refuses it if so.
func (g *Group) CheckPointNameFree(ctx context.Context, id ident.GroupID, name string) error {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	switch _, err := cluster.FindPoint(ctx, g.Cluster.Calls, id.UUID[:], name); {
	case errors.Is(err, api.ErrNotFound): // also returned before the group's first term
		return nil
	case err != nil:
		return fmt.Errorf("%w; snapshot %s was not created", err, name)
	}
	return api.Advise(fmt.Errorf("%w: point %q exists", api.ErrConflict, name), "choose another name, or delete it first")
}

// pointName also accepts dates and times as date(1) and backup tools write them.
var pointName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:+-]{0,63}$`)

// CheckPointName refuses names that could be confused with an end sequence number, with
// VOLUME@POINT, or with an escape in an iSCSI target name.
func CheckPointName(name string) error {
	switch {
	case !pointName.MatchString(name) || strings.Contains(name, targetname.NameEscape):
		return fmt.Errorf("%w: point name %q: want a letter or digit, then up to 63 letters, digits, dots, dashes, underscores, plus signs "+
			"and single colons, like before-upgrade or 2026-12-23T19:41", api.ErrInvalid, name)
	case strings.Trim(name, "0123456789") == "":
		return api.Advise(fmt.Errorf("%w: point name %q: a name of only digits would be read as a point's number", api.ErrInvalid, name),
			"add a letter or a dash, like at-%s", name)
	}
	return nil
}

// latePoints tracks sealed snapshots whose callers have stopped waiting, and publishes an event
// with the outcome of each.
type latePoints struct {
	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // makes checking ctx and adding to wg atomic
	wg     sync.WaitGroup
}

func newLatePoints() *latePoints {
	l := &latePoints{}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	return l
}

// close stops the tracking. The points stay sealed in the log, and are sent after the next start.
func (l *latePoints) close() error {
	l.mu.Lock()
	l.cancel()
	l.mu.Unlock()
	l.wg.Wait()
	return nil
}

// follow waits in the background until the named point, which ends at end, is committed or has
// failed. Then it calls release.
func (l *latePoints) follow(g *Group, name string, end ident.Seq, release func()) {
	wait := func() {
		defer release()
		_, err := g.AwaitCommit(l.ctx, end, func(api.Progress) {})
		if err == nil && g.CheckPointNameFree(l.ctx, g.Path.ID(), name) == nil {
			err = errors.New("it was discarded before it reached the provider")
		}

		switch {
		case err == nil:
			g.Event("info", "snapshot.created", fmt.Sprintf("snapshot %s was created after its command had ended", name))
		case l.ctx.Err() != nil:
			g.Event("info", "snapshot.waits", fmt.Sprintf("snapshot %s is not committed yet: it is sent after the next start", name))
		default:
			g.Event("warning", "snapshot.failed", fmt.Sprintf("snapshot %s was not created: %v", name, err))
		}
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if l.ctx.Err() != nil {
		wait() // returns at once
		return
	}

	l.wg.Go(wait)
}
