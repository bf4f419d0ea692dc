package appliance

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

const (
	pointReadMax     = 4 << 20 // bytes of one ReadPoint call
	pointReadTimeout = 30 * time.Second
)

// pointDevice is a volume at a kept point, read from the provider cluster. It never changes.
type pointDevice struct {
	calls     rpc.ProviderClient
	name      string // VOLUME@POINT
	point     *rpc.Point
	volume    ident.VolumeID
	size      int64
	blockSize int

	phase    func() string // of the system; set where hosts read, themselves or through a clone
	attached bool          // ReadAt is called by hosts
}

// newPointDevice returns the device for a volume of the given size and block size at a point. name appears in errors.
func newPointDevice(calls rpc.ProviderClient, name string, point *rpc.Point, volume ident.VolumeID, size int64, blockSize int) *pointDevice {
	return &pointDevice{calls: calls, name: name, point: point, volume: volume, size: size, blockSize: blockSize}
}

// watchPhase makes AwaitAt give up when phase returns api.HealthStopping. It is required before AwaitAt is used.
func (d *pointDevice) watchPhase(phase func() string) { d.phase = phase }

// attachHosts makes ReadAt behave like AwaitAt, for a device that hosts read directly.
func (d *pointDevice) attachHosts(phase func() string) { d.phase, d.attached = phase, true }

var _ target.Device = (*pointDevice)(nil)

// id names the device for ever: a digest of volume and point.
func (d *pointDevice) id() [16]byte {
	h := sha256.Sum256(append(append([]byte("weir point"), d.volume.UUID[:]...), d.point.GetDigest()...))
	return [16]byte(h[:16])
}

func (d *pointDevice) ReadAt(p []byte, off int64) error {
	if d.attached {
		return d.AwaitAt(p, off, func() bool { return false })
	}
	ctx, cancel := context.WithTimeout(context.Background(), pointReadTimeout)
	defer cancel()
	return d.read(ctx, p, off)
}

func (d *pointDevice) read(ctx context.Context, p []byte, off int64) error {
	if err := target.CheckRange(off, int64(len(p)), d.size); err != nil {
		return err
	}
	for len(p) > 0 {
		n := min(len(p), pointReadMax)
		r, err := d.calls.ReadPoint(ctx, &rpc.ReadPointRequest{Point: d.point, Volume: d.volume.UUID[:], Offset: off, Length: uint32(n)})
		if err != nil {
			return d.readError(off, int64(n), err)
		}
		if len(r.GetData()) != n {
			return fmt.Errorf("%w: %s at %d: provider sent %d bytes, want %d", target.ErrIO, d.name, off, len(r.GetData()), n)
		}
		copy(p, r.GetData())
		p, off = p[n:], off+int64(n)
	}
	return nil
}

func (d *pointDevice) readError(off, n int64, err error) error {
	if errors.Is(err, rpc.ErrDamaged) {
		return &target.MediumError{Off: off, Len: n, Err: err}
	}
	return fmt.Errorf("%w: %s at %d+%d: %w", target.ErrIO, d.name, off, n, err)
}

// Limits of what is asked for at a time of the extents of a point.
const (
	pointExtentsMax   = 1 << 15
	pointExtentsBytes = 1 << 40
)

func (d *pointDevice) Extents(off, n int64) ([]target.Extent, error) {
	if err := target.CheckRange(off, n, d.size); err != nil || n == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), pointReadTimeout)
	defer cancel()
	var out []target.Extent
	for end := off + n; off < end; {
		r, err := d.calls.PointExtents(ctx, &rpc.PointExtentsRequest{Point: d.point, Volume: d.volume.UUID[:], Offset: off, Length: min(end-off, pointExtentsBytes),
			Limit: pointExtentsMax})
		if err != nil {
			return nil, d.readError(off, end-off, err)
		}
		list := r.GetExtents()
		if len(list) == 0 {
			return nil, fmt.Errorf("%w: %s at %d: the provider names no extent", target.ErrIO, d.name, off)
		}
		if len(list) == pointExtentsMax { // the last one may stand for more
			list = list[:len(list)-1]
		}
		for _, e := range list {
			if e.GetLength() <= 0 || e.GetOffset() != off {
				return nil, fmt.Errorf("%w: %s at %d: the provider names an extent of %d bytes at %d", target.ErrIO, d.name, off, e.GetLength(), e.GetOffset())
			}
			out = append(out, target.Extent{Off: off, Len: e.GetLength(), Kind: target.ExtentKind(e.GetKind())})
			off += e.GetLength()
		}
	}
	return out, nil
}

func (d *pointDevice) WriteAt(p []byte, off int64, _ bool) error { return d.refuse(off, int64(len(p))) }

func (d *pointDevice) WriteZeroes(off, n int64, _ target.ZeroFlags) error { return d.refuse(off, n) }

func (d *pointDevice) Trim(off, n int64, _ bool) error { return d.refuse(off, n) }

func (d *pointDevice) refuse(off, n int64) error {
	return fmt.Errorf("%w: %s at %d+%d", target.ErrReadOnly, d.name, off, n)
}

func (d *pointDevice) Flush() error { return nil }

func (d *pointDevice) Size() int64 { return d.size }

func (d *pointDevice) BlockSize() int { return d.blockSize }

func (d *pointDevice) ReadOnly() bool { return true }

// pointDevice finds a point by name or end, and the volume in it by the name that it had there.
func (g *group) pointDevice(volume, point string) (*pointDevice, error) {
	ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
	defer cancel()
	calls := g.cluster.calls
	id := g.path.ID()
	info, err := findPoint(ctx, calls, id.UUID[:], point)
	if err != nil {
		return nil, err
	}
	return deviceAt(calls, info, volume, point)
}

// deviceAt is a volume in a point that people call so.
func deviceAt(calls rpc.ProviderClient, info *rpc.PointInfo, volume, point string) (*pointDevice, error) {
	for _, v := range info.GetVolumes() {
		if v.GetName() != volume && uuidText(v.GetVolume()) != volume {
			continue
		}
		if v.GetPartial() {
			return nil, api.Advise(fmt.Errorf("%w: the first sync of volume %q was not complete at point %q", api.ErrConflict, volume, point),
				"take a later point; weir volume show %s says how far it is", volume)
		}
		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return nil, err
		}
		return newPointDevice(calls, v.GetName()+"@"+point, info.GetPoint(), ident.VolumeID{UUID: id}, v.GetSize(), int(v.GetBlockSize())), nil
	}
	return nil, fmt.Errorf("%w: volume %q in point %q", api.ErrNotFound, volume, point)
}
