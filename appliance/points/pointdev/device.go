package pointdev

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/readahead"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// ReadTimeout bounds one request to the provider on behalf of a command. It leaves time to replace
// a connection that is stuck.
const ReadTimeout = rpc.SilenceMax + 15*time.Second

// Device is a volume at a recovery point, read from the provider cluster. Its content never
// changes.
type Device struct {
	calls     rpc.ProviderClient
	Name      string // VOLUME@POINT
	Point     *rpc.Point
	Volume    ident.VolumeID
	size      int64
	blockSize int

	phase    func() string // the system's phase; set if hosts read the device, directly or through a clone
	attached bool          // ReadAt is called by hosts

	reads context.Context // ends the calls to the cluster that are made for a command

	local  *replica.LocalReader // nil unless UseNode was called
	source *blocksync.Source    // nil: reads are single calls, without a cache

	// cache returns the reader of source, or nil. The first read creates it, when the device is set up.
	cache func() *readahead.Reader
	spans spanCache
}

// New returns the device for a volume of the given size and block size at a point. name appears in
// errors.
func New(calls rpc.ProviderClient, name string, point *rpc.Point, volume ident.VolumeID, size int64, blockSize int) *Device {
	d := &Device{
		calls:     calls,
		Name:      name,
		Point:     point,
		Volume:    volume,
		size:      size,
		blockSize: blockSize,
		reads:     context.Background(),
	}
	if remote, ok := calls.(blocksync.RemoteClient); ok {
		d.source = remote.Source(point, volume, size)
	}
	d.cache = sync.OnceValue(d.newCache)
	return d
}

func (d *Device) newCache() *readahead.Reader {
	switch {
	case d.source == nil:
		return nil
	case d.phase != nil:
		return d.source.Pool().HostReader(d.ID(), d.source, d.size)
	}
	return d.source.Pool().NewReader(d.reads, d.source, d.size)
}

// UseNode makes reads try the provider node of this process first, without a call to the cluster. n
// may be nil.
func (d *Device) UseNode(n *raftstore.Node) {
	if point, err := rpc.ToPoint(d.Point); err == nil && n != nil {
		d.local = n.LocalReader(point, d.Volume)
	}
}

// UseSource makes reads go through s, and read ahead. Call it before any read or list of extents
// that is to use s.
func (d *Device) UseSource(s *blocksync.Source) {
	d.source = s
	d.cache = sync.OnceValue(d.newCache)
}

// EndReadAhead stops the requests that a command's device has made in advance, and waits for them.
func (d *Device) EndReadAhead() {
	if cache := d.cache(); cache != nil {
		cache.Close()
	}
}

// EndReadsWith makes reads fail when ctx ends. It has no effect on those of hosts.
func (d *Device) EndReadsWith(ctx context.Context) { d.reads = ctx }

// WatchPhase makes d the base of a clone. AwaitAt gives up when phase returns api.HealthStopping.
func (d *Device) WatchPhase(phase func() string) { d.phase = phase }

// AttachHosts makes ReadAt behave like AwaitAt, for a device that hosts read directly.
func (d *Device) AttachHosts(phase func() string) { d.phase, d.attached = phase, true }

var _ target.Device = (*Device)(nil)

// ID returns a permanent identifier of the device: a digest of volume and point.
func (d *Device) ID() [16]byte {
	h := sha256.Sum256(append(append([]byte("weir point"), d.Volume.UUID[:]...), d.Point.GetDigest()...))
	return [16]byte(h[:16])
}

// ReadAt implements target.Device. It fails for content that the gateway lost before it was
// replicated, except in the base of a clone. A clone copies poison like other content, and checks
// for it itself.
func (d *Device) ReadAt(p []byte, off int64) error {
	if d.phase != nil && !d.attached {
		return d.readStored(p, off)
	}
	if err := target.CheckRange(off, int64(len(p)), d.size); err != nil {
		return err
	}
	err := poison.Read(d.Volume, d.readStored, p, off)
	if errors.Is(err, poison.ErrLost) {
		return fmt.Errorf("%w: %s: %w", rpc.ErrDamaged, d.Name, err)
	}
	return err
}

func (d *Device) readStored(p []byte, off int64) error {
	if d.attached {
		return d.AwaitAt(p, off, func() bool { return false })
	}
	if d.local.TryRead(p, off) {
		return nil
	}

	// A read may wait behind the read-ahead, so it times out only if nothing arrives.
	for {
		before := d.received()
		ctx, cancel := context.WithTimeout(d.reads, ReadTimeout)
		err := d.readCached(ctx, p, off)
		timedOut := ctx.Err() != nil && d.reads.Err() == nil
		cancel()

		if err == nil || !timedOut || d.received() == before {
			return err
		}
	}
}

func (d *Device) received() int64 {
	if cache := d.cache(); cache != nil {
		return cache.Received()
	}
	return 0
}

// readCached is like read, but uses the cache and reads ahead.
func (d *Device) readCached(ctx context.Context, p []byte, off int64) error {
	cache := d.cache()
	if cache == nil {
		return d.read(ctx, p, off)
	}

	if err := target.CheckRange(off, int64(len(p)), d.size); err != nil {
		return err
	}
	if err := cache.ReadAt(ctx, p, off); err != nil {
		return d.readError(off, int64(len(p)), err)
	}
	return nil
}

// read asks the cluster for exactly the given range.
func (d *Device) read(ctx context.Context, p []byte, off int64) error {
	if err := target.CheckRange(off, int64(len(p)), d.size); err != nil {
		return err
	}

	view, err := d.view(ctx)
	if err == nil {
		err = view.ReadAt(p, off)
	}

	if err != nil {
		return d.readError(off, int64(len(p)), err)
	}
	return nil
}

func (d *Device) view(ctx context.Context) (*replicate.PointView, error) {
	point, err := rpc.ToPoint(d.Point)
	return replicate.NewPointView(ctx, d.calls, point, d.Volume, d.size), err
}

func (d *Device) readError(off, n int64, err error) error {
	if errors.Is(err, rpc.ErrDamaged) {
		return &target.MediumError{Off: off, Len: n, Err: err}
	}
	return fmt.Errorf("%w: %s at %d+%d: %w", target.ErrIO, d.Name, off, n, err)
}

// Limits of one request for the extents of a point.
const (
	pointExtentsMax   = 1 << 15
	pointExtentsBytes = 1 << 40
)

// Extents implements target.Device.
func (d *Device) Extents(off, n int64) ([]target.Extent, error) {
	if err := target.CheckRange(off, n, d.size); err != nil || n == 0 {
		return nil, err
	}

	cache := d.cache()
	if cache == nil {
		return d.fetchExtents(off, n)
	}
	if d.phase != nil && n < spanBytes {
		return d.cachedExtents(off, n)
	}

	list, err := d.fetchExtents(off, n)
	if err != nil {
		return nil, err
	}
	cache.NoteHoles(list)
	return list, nil
}

// fetchExtents asks the cluster for the extents of a range.
func (d *Device) fetchExtents(off, n int64) ([]target.Extent, error) {
	ctx, cancel := context.WithTimeout(d.reads, ReadTimeout)
	defer cancel()

	var out []target.Extent
	for end := off + n; off < end; {
		r, err := d.calls.PointExtents(ctx, &rpc.PointExtentsRequest{
			Point:  d.Point,
			Volume: d.Volume.UUID[:],
			Offset: off,
			Length: min(end-off, pointExtentsBytes),
			Limit:  pointExtentsMax,
		})
		if err != nil {
			return nil, d.readError(off, end-off, err)
		}

		list := r.GetExtents()
		if len(list) == 0 {
			return nil, fmt.Errorf("%w: %s at %d: the provider names no extent", target.ErrIO, d.Name, off)
		}
		if len(list) == pointExtentsMax { // the last extent may summarize several
			list = list[:len(list)-1]
		}

		for _, e := range list {
			if e.GetLength() <= 0 || e.GetOffset() != off {
				return nil, fmt.Errorf("%w: %s at %d: the provider names an extent of %d bytes at %d", target.ErrIO, d.Name, off, e.GetLength(), e.GetOffset())
			}
			out = append(out, target.Extent{Off: off, Len: e.GetLength(), Kind: target.ExtentKind(e.GetKind())})
			off += e.GetLength()
		}
	}

	return out, nil
}

// WriteAt implements target.Device.
func (d *Device) WriteAt(p []byte, off int64, _ bool) error { return d.refuse(off, int64(len(p))) }

// WriteZeroes implements target.Device.
func (d *Device) WriteZeroes(off, n int64, _ target.ZeroFlags) error { return d.refuse(off, n) }

// Trim implements target.Device.
func (d *Device) Trim(off, n int64, _ bool) error { return d.refuse(off, n) }

func (d *Device) refuse(off, n int64) error {
	return fmt.Errorf("%w: %s at %d+%d", target.ErrReadOnly, d.Name, off, n)
}

// Flush implements target.Device.
func (d *Device) Flush() error { return nil }

// Size implements target.Device.
func (d *Device) Size() int64 { return d.size }

// BlockSize implements target.Device.
func (d *Device) BlockSize() int { return d.blockSize }

// ReadOnly implements target.Device.
func (d *Device) ReadOnly() bool { return true }

// At returns the device of a volume in the point that info describes. point is the name under which
// the user asked for it.
func At(calls rpc.ProviderClient, info *rpc.PointInfo, volume, point string) (*Device, error) {
	if end, _, exact := api.ParseExactLabel(point); exact {
		point = end
	}

	for _, v := range info.GetVolumes() {
		if v.GetName() != volume && describe.UUID(v.GetVolume()) != volume {
			continue
		}

		if v.GetPartial() {
			return nil, api.WithAdvice(fmt.Errorf("%w: the first sync of volume %q was not complete at point %q", api.ErrConflict, volume, point),
				api.Step("choose a later point; to see the progress of the first sync, run", "weir volume show "+shell.Word(volume)))
		}

		id, err := rpc.ToUUID(v.GetVolume())
		if err != nil {
			return nil, err
		}
		return New(calls, v.GetName()+"@"+point, info.GetPoint(), ident.VolumeID{UUID: id}, v.GetSize(), int(v.GetBlockSize())), nil
	}

	return nil, fmt.Errorf("%w: volume %q in point %q", api.ErrNotFound, volume, point)
}

// A file system tolerates a slow disk, but goes read-only or shuts down after one failed read. A
// host's read therefore waits for an unreachable bucket or cluster, whereas a command's read fails
// at once.
const (
	hostWaitMax  = 10 * time.Minute
	hostWaitStep = time.Second // between two attempts, and between two checks for a shutdown
)

var _ clone.AwaitedBase = (*Device)(nil)

// AwaitAt implements clone.AwaitedBase.
func (d *Device) AwaitAt(p []byte, off int64, closing func() bool) error {
	if d.local.TryRead(p, off) {
		return nil
	}

	limited, cancel := context.WithTimeout(context.Background(), hostWaitMax)
	defer cancel()

	ctx, end := context.WithCancelCause(limited)
	defer end(nil)

	go func() {
		for backoff.Sleep(ctx, hostWaitStep) == nil {
			if closing() || d.phase() == api.HealthStopping {
				end(target.ErrClosed)
			}
		}
	}()

	err := d.readCached(ctx, p, off)
	for errors.Is(err, rpc.ErrBucketUnavailable) && backoff.Sleep(ctx, hostWaitStep) == nil {
		err = d.readCached(ctx, p, off)
	}

	if err != nil && errors.Is(context.Cause(ctx), target.ErrClosed) {
		return fmt.Errorf("%w: %s", target.ErrClosed, d.Name)
	}
	return err
}
