package point

import (
	"sync/atomic"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target"
)

// LocalReader reads a volume at a point as far as the node's standby disks and local store packs
// have it. It is a shortcut for a device that otherwise reads from the cluster, and so it reports
// no errors. It may be used before the point is ingested, and after the node is closed. It is safe
// for concurrent use.
type LocalReader struct {
	s      *store.Store
	groups *group.Table
	point  ident.Point
	volume ident.VolumeID
	open   atomic.Pointer[openVolume] // nil until the point is found, and again once it is forgotten
}

type openVolume struct {
	point *Reader
	view  *store.View
}

// NewLocalReader returns a reader of the volume v at the point p.
func NewLocalReader(s *store.Store, t *group.Table, p ident.Point, v ident.VolumeID) *LocalReader {
	return &LocalReader{s: s, groups: t, point: p, volume: v}
}

// TryRead fills b with the content at off, and reports whether it did. If not, the content of b is
// undefined. A nil LocalReader has no content.
func (l *LocalReader) TryRead(b []byte, off int64) bool {
	return l != nil && l.s.WhileOpen(func() error { return l.read(b, off) }) == nil
}

func (l *LocalReader) read(b []byte, off int64) error {
	o := l.open.Load()
	if o == nil {
		p, err := Open(l.s, l.groups, l.point)
		if err != nil {
			return err
		}
		w, err := p.view(l.volume)
		if err != nil {
			return err
		}
		o = &openVolume{p, w.WithStandby(l.point.Group, l.volume).ForManyCalls()}
		l.open.Store(o)
	}

	if err := target.CheckRange(off, int64(len(b)), o.view.Size()); err != nil {
		return err
	}

	readErr := o.view.ReadLocal(b, off)
	if err := o.point.check(); err != nil {
		l.open.CompareAndSwap(o, nil) // its index readers would not see the point if it were ingested again
		return err
	}

	return readErr
}
