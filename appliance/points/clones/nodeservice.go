package clones

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/targetname"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// nodeClones serves clones at this node on request of another machine, such as a gateway during an
// instant cutover.
type nodeClones struct {
	s *CloneManager
	raftstore.CloneAccess

	name string // of the node
}

// NewNodeService returns the clone service for the provider port of the named node. rules receives
// the access rules that gateways send.
func NewNodeService(m *CloneManager, rules raftstore.CloneAccess, name string) raftstore.Clones {
	return nodeClones{s: m, CloneAccess: rules, name: name}
}

// ServeClone implements raftstore.Clones. It replaces an existing clone of the same name if no host
// is attached, because that clone is left over from a failed attempt.
func (n nodeClones) ServeClone(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error) {
	c, err := n.serve(ctx, r)
	return c, apierr.ToRPC(err)
}

func (n nodeClones) serve(ctx context.Context, r *rpc.ServeCloneRequest) (*rpc.Clone, error) {
	set, err := n.s.clonesUp()
	if err == nil {
		err = n.ready(ctx, r.GetPlaces())
	}
	if err == nil && r.GetCheck() {
		err = n.usable(ctx, set, r)
	}
	if err != nil || r.GetCheck() {
		return &rpc.Clone{Node: n.name}, err
	}

	if c := set.Find(r.GetName()); c != nil && servesPoint(c, r.GetPoint()) {
		return n.served(ctx, c)
	} else if c != nil {
		if err := n.s.DeleteClone(ctx, r.GetName(), false); err != nil {
			return nil, err
		}
	}

	_, err = n.s.CreateClone(ctx, api.CloneCreate{
		Group:    describe.UUID(r.GetPoint().GetGroup()),
		Point:    cluster.ExactLabel(r.GetPoint()),
		Name:     r.GetName(),
		Writable: true,
		Places:   r.GetPlaces(),
	})
	if err != nil {
		return nil, err
	}
	return n.served(ctx, set.Find(r.GetName()))
}

// usable checks that the destination paths can hold a clone's content. If the request names a
// point, it also checks the volumes' sizes.
func (n nodeClones) usable(ctx context.Context, set *clone.Set, r *rpc.ServeCloneRequest) error {
	spec := clone.Spec{}
	for _, place := range r.GetPlaces() {
		clean, err := n.s.clonePlace(place)
		if err != nil {
			return err
		}
		spec.Volumes = append(spec.Volumes, clone.Volume{Place: clean})
	}

	if p := r.GetPoint(); p != nil {
		info, err := cluster.FindPoint(ctx, n.s.cluster.Calls, p.GetGroup(), cluster.ExactLabel(p))
		if err != nil {
			return err
		}

		if spec, err = n.s.cloneSpec(describe.UUID(p.GetGroup()), info, api.CloneCreate{
			Name:     r.GetName(),
			Writable: true,
			Places:   r.GetPlaces(),
		}); err != nil {
			return err
		}
	}

	for _, v := range spec.Volumes {
		if v.Place == "" {
			continue
		}
		if err := set.Usable(v); err != nil {
			return api.Advise(apierr.FromCluster(err), "free %s on node %s, or start again with another path", v.Place, n.name)
		}
	}

	return nil
}

// servesPoint reports whether c is a writable clone of point, which an earlier attempt has created.
func servesPoint(c *clone.Clone, point *rpc.Point) bool {
	p, err := rpc.ToPoint(point)
	return err == nil && c.Spec().Point == p && !c.Spec().ReadOnly
}

// served waits until a clone's content is readable, and describes the clone.
func (n nodeClones) served(ctx context.Context, c *clone.Clone) (*rpc.Clone, error) {
	for _, d := range c.Devices() {
		if err := firstRead(ctx, d, n.s.basePoint(c.Spec().Point, d.Spec())); err != nil {
			return nil, err
		}
	}
	return n.describe(c), nil
}

// ready checks that this node has a frontend for clones, and that the destination paths are usable.
func (n nodeClones) ready(ctx context.Context, places map[string]string) error {
	if a := n.s.proc.Addresses(); a.NBDListeners == "" && a.ISCSIListeners == "" {
		return api.Advise(fmt.Errorf("%w: node %s has no NBD server or iSCSI target for clones", api.ErrConflict, n.name),
			"start it with --serve-nbd HOST:PORT or --serve-iscsi HOST:PORT")
	}
	return n.s.checkPlaces(ctx, n.name, places)
}

// checkPlaces checks that the destination paths at this node, which has the given name, are allowed
// and are not standby disks.
func (s *CloneManager) checkPlaces(ctx context.Context, node string, places map[string]string) error {
	disks, err := s.cluster.Calls.Disks(ctx, &rpc.DisksRequest{})
	if err != nil {
		return apierr.FromCluster(err)
	}

	for volume, place := range places {
		clean, err := s.clonePlace(place)
		if err != nil {
			return err
		}

		if st, err := os.Stat(filepath.Dir(clean)); err != nil || !st.IsDir() {
			return api.Advise(fmt.Errorf("%w: path %s of volume %s: its directory does not exist", api.ErrInvalid, place, volume),
				"create it on node %s", node)
		}

		for _, d := range disks.GetDisks() {
			if d.GetDisk().GetNode() == node && daemon.ResolveLinks(d.GetDisk().GetPlace()) == clean {
				return fmt.Errorf("%w: %s is a standby disk of volume %s", api.ErrConflict, place, d.GetDisk().GetVolumeName())
			}
		}
	}

	return nil
}

// firstRead waits until the first block of a device is readable.
func firstRead(ctx context.Context, d *clone.Device, base clone.Base) error {
	p := make([]byte, min(clone.BlockBytes, d.Size()))
	for {
		err := base.ReadAt(p, 0) // reading d itself would block for as long as a host's read does
		if err == nil || ctx.Err() != nil {
			return err
		}
		if backoff.Sleep(ctx, cluster.IngestPoll) != nil {
			return fmt.Errorf("%w: reading %s: %w", api.ErrUnavailable, d.Name(), err)
		}
	}
}

// FindClone implements raftstore.Clones.
func (n nodeClones) FindClone(_ context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	c, err := n.find(r.GetName())
	if err != nil {
		return nil, err
	}
	return n.describe(c), nil
}

// FillClone implements raftstore.Clones.
func (n nodeClones) FillClone(_ context.Context, r *rpc.FindCloneRequest) (*rpc.Clone, error) {
	c, err := n.find(r.GetName())
	if err != nil {
		return nil, err
	}
	if !c.Filled() {
		n.s.fills.begin(c.Spec().Name, func(ctx context.Context) error {
			_, err := n.s.FillClone(ctx, c.Spec().Name, func(api.Progress) {})
			return err
		})
	}
	return n.describe(c), nil
}

// DeleteClone implements raftstore.Clones.
func (n nodeClones) DeleteClone(ctx context.Context, r *rpc.FindCloneRequest) (*rpc.DeleteCloneReply, error) {
	return &rpc.DeleteCloneReply{}, apierr.ToRPC(n.s.DeleteClone(ctx, r.GetName(), false))
}

func (n nodeClones) find(name string) (*clone.Clone, error) {
	set, err := n.s.clonesUp()
	if err != nil {
		return nil, apierr.ToRPC(err)
	}
	if c := set.Find(name); c != nil {
		return c, nil
	}
	return nil, fmt.Errorf("%w: node %s has no clone %q", rpc.ErrUnknown, n.name, name)
}

func (n nodeClones) describe(c *clone.Clone) *rpc.Clone {
	spec := c.Spec()
	out := &rpc.Clone{
		Name:   spec.Name,
		Node:   n.name,
		Point:  rpc.FromPoint(spec.Point),
		Filled: c.Filled(),
		Done:   c.OwnBytes(),
	}

	var failed error
	out.Filling, failed = n.s.fills.state(spec.Name)
	if err := errors.Join(c.Err(), failed); err != nil {
		out.Error = err.Error()
	}

	for _, v := range spec.Volumes {
		at := targetname.Attach(n.s.proc.Addresses(), v.Name+"@"+spec.Name, v.ID.UUID)
		out.Total += v.Size
		out.Volumes = append(out.Volumes, &rpc.CloneVolume{
			Name:  v.Name,
			Size:  v.Size,
			Place: v.Place,
			Nbd:   at.NBD,
			Iscsi: at.ISCSI,
		})
	}

	return out
}

// fills fills clones in the background, with at most one goroutine per clone. It is safe for
// concurrent use.
type fills struct {
	ctx    context.Context
	cancel context.CancelFunc

	mu      sync.Mutex
	joining sync.WaitGroup
	running map[string]bool
	failed  map[string]error // by clone: the error of its latest fill
	closed  bool
}

func newFills() *fills {
	f := &fills{running: make(map[string]bool), failed: make(map[string]error)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// begin starts fill, unless the clone is already being filled.
func (f *fills) begin(name string, fill func(context.Context) error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.running[name] || f.closed {
		return
	}

	f.running[name] = true
	delete(f.failed, name)

	f.joining.Go(func() {
		err := fill(f.ctx)
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.running, name)
		if err != nil && !errors.Is(err, context.Canceled) {
			f.failed[name] = err
		}
	})
}

// setFailure records the result of an attempt within a fill that is still running.
func (f *fills) setFailure(name string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.failed[name] = err; err == nil {
		delete(f.failed, name)
	}
}

// state reports whether a clone is being filled, and why its latest fill has failed.
func (f *fills) state(name string) (running bool, failed error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.running[name], f.failed[name]
}

// close stops all fills. A fill that is started again resumes where it stopped.
func (f *fills) close() error {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.cancel()
	f.joining.Wait()
	return nil
}
