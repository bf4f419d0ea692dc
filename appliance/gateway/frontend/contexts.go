package frontend

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/nbd"
)

// Weir's own NBD metadata contexts, which docs/dev/nbd.md defines.
const (
	classContext = "weir:class"
	dirtyPrefix  = "weir:dirty:"

	classPending = 1 << 8 // in weir:class: the block is not committed yet, and its class is the write path's guess
	dirtyFlag    = 1 << 0 // in weir:dirty
)

// contexts provides Weir's metadata contexts for one export.
type contexts struct {
	groups *group.Set
	volume *intercept.Handle // nil for a point
	point  *pointdev.Device  // nil for a volume
}

var _ nbd.ContextProvider = contexts{}

// contextsOf returns the metadata contexts of a device, or nil if it has none.
func contextsOf(groups *group.Set, d target.Device) nbd.ContextProvider {
	switch d := d.(type) {
	case *intercept.Handle:
		return contexts{groups: groups, volume: d}
	case outdatedVolume:
		return contexts{groups: groups, volume: d.handle}
	case *pointdev.Device:
		return contexts{groups: groups, point: d}
	}
	return nil
}

// Contexts implements nbd.ContextProvider.
func (c contexts) Contexts() []string { return []string{classContext, dirtyPrefix} }

// Context implements nbd.ContextProvider.
func (c contexts) Context(name string) (nbd.Context, bool) {
	if name == classContext {
		return classes{c}, true
	}

	point, ok := strings.CutPrefix(name, dirtyPrefix)
	if !ok || point == "" {
		return nil, false
	}

	since, err := c.groups.PointDevice(c.name(), point)
	if err != nil || since.Volume.UUID != c.id() {
		return nil, false
	}
	return dirty{c, since}, true
}

func (c contexts) name() string {
	if c.volume != nil {
		return c.volume.Volume().Name()
	}
	volume, _, _ := strings.Cut(c.point.Name, "@")
	return volume
}

func (c contexts) id() [16]byte {
	if c.volume != nil {
		return c.volume.Volume().ID().UUID
	}
	return c.point.Volume.UUID
}

// head returns the volume's newest committed point, and the ranges within [off, off+n) where the
// volume may differ from it. The point is nil while nothing is committed. For the export of a
// point, head returns that point and no ranges.
func (c contexts) head(ctx context.Context, off, n int64) (*pointdev.Device, []intercept.Extent, error) {
	if c.volume == nil {
		return c.point, nil, nil
	}

	written, committed, err := c.volume.Volume().Uncommitted(off, n)
	if err != nil {
		return nil, nil, err
	}
	if committed.IsZero() {
		return nil, written, nil
	}

	calls, id := c.groups.Cluster.Calls, committed.Group
	r, err := calls.Points(ctx, &rpc.PointsRequest{Group: id.UUID[:], Limit: 1})
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", target.ErrIO, err)
	}
	if len(r.GetPoints()) == 0 || r.GetPoints()[0].GetPoint().GetEnd() < uint64(committed.End) {
		return nil, nil, fmt.Errorf("%w: the provider that answered does not know the newest committed point yet", target.ErrIO)
	}

	p, volume := r.GetPoints()[0], c.id()
	for _, v := range p.GetVolumes() {
		if string(v.GetVolume()) == string(volume[:]) {
			return pointdev.New(calls, c.volume.Volume().Name(), p.GetPoint(), c.volume.Volume().ID(), v.GetSize(), int(v.GetBlockSize())), written, nil
		}
	}

	return nil, nil, fmt.Errorf("%w: %w: volume %s in the newest point", target.ErrIO, api.ErrNotFound, c.volume.Volume().Name())
}

// blockMap holds status flags for the 4 KiB blocks that overlap [off, off+n).
type blockMap struct {
	off, n int64
	flags  []uint32
}

func newBlockMap(off, n int64) *blockMap {
	return &blockMap{off, n, make([]uint32, (off+n+leaf.BlockSize-1)/leaf.BlockSize-off/leaf.BlockSize)}
}

// first is the number of the first block.
func (m *blockMap) first() int64 { return m.off / leaf.BlockSize }

// set sets the flags of all blocks that overlap [off, off+n).
func (m *blockMap) set(off, n int64, flags uint32) {
	from := max(off/leaf.BlockSize-m.first(), 0)
	to := min((off+n+leaf.BlockSize-1)/leaf.BlockSize-m.first(), int64(len(m.flags)))
	for i := from; i < to; i++ {
		m.flags[i] = flags
	}
}

// runs returns the flags as NBD status extents.
func (m *blockMap) runs() []nbd.Status {
	var out []nbd.Status
	for i, f := range m.flags {
		from := max((m.first()+int64(i))*leaf.BlockSize, m.off)
		n := min((m.first()+int64(i)+1)*leaf.BlockSize, m.off+m.n) - from
		if last := len(out) - 1; last >= 0 && out[last].Flags == f {
			out[last].Len += n
			continue
		}
		out = append(out, nbd.Status{Len: n, Flags: f})
	}
	return out
}

// dirty implements weir:dirty:POINT, which marks the blocks that may have changed since a point.
type dirty struct {
	contexts
	since *pointdev.Device
}

var _ nbd.Context = dirty{}

// Status implements nbd.Context.
func (d dirty) Status(off, n int64) ([]nbd.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), pointdev.ReadTimeout)
	defer cancel()

	head, written, err := d.head(ctx, off, n)
	if err != nil {
		return nil, err
	}

	m := newBlockMap(off, n)
	if err := d.compare(ctx, m, head); err != nil {
		return nil, err
	}

	for _, x := range written {
		m.set(x.Off, x.Len, dirtyFlag)
	}

	return m.runs(), nil
}

// compare marks the blocks whose leaves differ between the point and head.
func (d dirty) compare(ctx context.Context, m *blockMap, head *pointdev.Device) error {
	if head == nil {
		m.set(m.off, m.n, dirtyFlag)
		return nil
	}

	if bytes.Equal(head.Point.GetDigest(), d.since.Point.GetDigest()) {
		return nil
	}

	err := pointdev.Changed(ctx, d.since, head, m.off, m.off+m.n, func(r target.Range) error {
		m.set(r.Off, r.Len, dirtyFlag)
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w: %w", target.ErrIO, err)
	}
	return nil
}

// classes implements weir:class, which gives the class of each block's last change.
type classes struct{ contexts }

// Status implements nbd.Context.
func (c classes) Status(off, n int64) ([]nbd.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), pointdev.ReadTimeout)
	defer cancel()

	head, written, err := c.head(ctx, off, n)
	if err != nil {
		return nil, err
	}

	m := newBlockMap(off, n)
	if head != nil && head.Size() > off {
		has := min(n, head.Size()-off)
		r, err := c.groups.Cluster.Calls.ExplainPoint(ctx, &rpc.ExplainPointRequest{
			Point:   head.Point,
			Volume:  head.Volume.UUID[:],
			Offset:  off,
			Length:  has,
			Content: true,
		})
		if err != nil {
			return nil, fmt.Errorf("%w: %w", target.ErrIO, err)
		}
		if r.GetOmitted() > 0 || r.GetEnd() < off+has {
			return nil, fmt.Errorf("%w: the provider has reported the classes of only a part of %d+%d", target.ErrIO, off, has)
		}

		for _, x := range r.GetChunks() {
			m.set(x.GetOffset(), x.GetLength(), classFlag(classify.Class(x.GetClass())))
		}
	}

	for _, x := range written {
		class := x.Tag.Class()
		if x.Zero {
			class = classify.ZeroBlock
		}
		m.set(x.Off, x.Len, classPending|classFlag(class))
	}

	return m.runs(), nil
}

// classFlag is the number of a class in weir:class; 0 stands for none.
func classFlag(c classify.Class) uint32 {
	switch c {
	case classify.ZeroBlock:
		return 1
	case classify.MetadataOnly:
		return 2
	case classify.SmallData:
		return 3
	case classify.MediumData:
		return 4
	}
	return 5
}
