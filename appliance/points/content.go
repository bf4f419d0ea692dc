package points

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/transfer/export"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Reader returns the content of recovery points as ranges, files or whole images, and pins the
// points while they are read.
type Reader struct {
	// VMs returns how to reach the VM of a machine. A gateway must set it.
	VMs func(machine string) (vm.Config, bool)

	proc     *daemon.Process
	cluster  *cluster.Client
	groups   Groups
	pins     Pinner
	readings readings
	files    fileSystemCache
}

// NewReader returns a Reader. Close releases the points that it has pinned.
func NewReader(p *daemon.Process, c *cluster.Client, groups Groups, pins Pinner) *Reader {
	return &Reader{proc: p, cluster: c, groups: groups, pins: pins}
}

// readingKept is how long a point stays pinned after a client's latest read. The pin of a client
// that is killed thus expires.
const readingKept = time.Minute

// readingsSoftMax is the number of pinned points from which finished exports give up their pins at
// once. A script that exports by time could otherwise pin all assembled points of a group.
const readingsSoftMax = 64

// pointContent is a volume at a point for the admin port.
type pointContent struct {
	target.Device
	reading *reading // nil if the caller has pinned the point
}

// hashedContent is a pointContent with its state hash.
type hashedContent struct {
	pointContent
	volume export.Volume
}

var _ admin.HashedContent = hashedContent{}

// AppendState implements admin.HashedContent.
func (c hashedContent) AppendState(content io.ReadCloser, off int64) (io.ReadCloser, error) {
	return c.volume.AppendState(content, off)
}

// readings tracks the points that are being read over the admin port. The zero value is ready, and
// it is safe for concurrent use.
type readings struct {
	mu     sync.Mutex
	open   map[string]*reading
	closed bool
	timers sync.WaitGroup // counts the timers that have neither been stopped nor finished
}

// reading is one pinned point.
type reading struct {
	device  *pointdev.Device
	volume  export.Volume
	release func()
	until   atomic.Int64 // Unix time in nanoseconds
	timer   *time.Timer  // checks for expiry; guarded by readings.mu

	// An export lists the data ranges from the first byte to the last, and reads them in that
	// order.
	begun, ended atomic.Int32 // numbers of exports
	dataEnd      atomic.Int64 // end of the last data range, once it has been listed
}

// exported reports whether the point was read by exports, and all of them have finished.
func (r *reading) exported() bool { return r.begun.Load() > 0 && r.ended.Load() >= r.begun.Load() }

func (r *reading) touch() { r.until.Store(time.Now().Add(readingKept).UnixNano()) }

// PointContent implements admin.PointReader.
func (s *Reader) PointContent(ctx context.Context, group, point, volume string) (admin.Content, error) {
	if _, err := s.cluster.Up(); err != nil {
		return nil, err
	}
	if g, err := s.groups.Find(group); err == nil {
		group = g.Path.ID().String() // after a restore, the name may refer to another group
	}

	key := group + "/" + volume + "@" + point
	if _, _, exact := api.ParseExactLabel(point); !exact { // the label may select another point than at the last read
		info, err := s.findPoint(ctx, group, point)
		if err != nil {
			return nil, err
		}
		key += "/" + string(info.GetPoint().GetDigest())
	}

	if s.readings.count() >= readingsSoftMax {
		s.readings.dropExported()
	}

	r, err := s.readings.get(key, func() (*reading, error) {
		d, info, err := s.volumeAt(ctx, group, point, volume)
		if err != nil {
			return nil, err
		}
		v, _, err := exported(d, info)
		if err != nil {
			return nil, err
		}
		release, err := s.pins.Pin(ctx, "content of "+d.Name, d.Point)
		if err != nil {
			return nil, err
		}
		end := s.useLocalContent(d, info)
		return &reading{device: d, volume: v, release: func() { end(); release() }}, nil
	})
	if err != nil {
		return nil, err
	}
	return hashedContent{pointContent{r.device, r}, r.volume}, nil
}

// Close releases all pinned points, and refuses further reads.
func (s *Reader) Close() error { return s.readings.close() }

// get returns the reading under key and extends its time. It calls begin if there is none yet.
func (x *readings) get(key string, begin func() (*reading, error)) (r *reading, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()

	if x.closed {
		return nil, apierr.ErrStopping
	}

	if r = x.open[key]; r == nil {
		if r, err = begin(); err != nil {
			return nil, err
		}
		if x.open == nil {
			x.open = map[string]*reading{}
		}
		x.open[key] = r
		x.armLocked(key, r, readingKept)
	}

	r.touch()
	return r, nil
}

// count returns the number of pinned points.
func (x *readings) count() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	return len(x.open)
}

// armLocked schedules a call of end for r.
func (x *readings) armLocked(key string, r *reading, after time.Duration) {
	x.timers.Add(1)
	r.timer = time.AfterFunc(after, func() {
		defer x.timers.Done()
		x.end(key)
	})
}

// end unpins a point whose time has expired, and otherwise schedules the next check.
func (x *readings) end(key string) {
	x.mu.Lock()
	r := x.open[key]
	if r != nil {
		x.stopLocked(r)
		if left := time.Until(time.Unix(0, r.until.Load())); left > 0 {
			x.armLocked(key, r, left)
			r = nil
		} else {
			delete(x.open, key)
		}
	}
	x.mu.Unlock()

	if r != nil {
		r.release()
	}
}

// dropExported unpins the points whose exports have finished, without waiting for their expiry.
func (x *readings) dropExported() {
	var over []*reading
	x.mu.Lock()
	for key, r := range x.open {
		if r.exported() {
			x.stopLocked(r)
			delete(x.open, key)
			over = append(over, r)
		}
	}
	x.mu.Unlock()

	for _, r := range over {
		r.release()
	}
}

// stopLocked stops the timer of r. A timer that has already fired finishes by itself.
func (x *readings) stopLocked(r *reading) {
	if r.timer.Stop() {
		x.timers.Done()
	}
}

// close unpins all points and refuses new ones. No timer is running when it returns.
func (x *readings) close() error {
	x.mu.Lock()
	open := x.open
	x.open, x.closed = nil, true
	for _, r := range open {
		x.stopLocked(r)
	}
	x.mu.Unlock()

	x.timers.Wait()
	var releasing sync.WaitGroup
	for _, r := range open {
		releasing.Go(r.release) // each waits for seconds if the provider is unreachable
	}

	releasing.Wait()
	return nil
}

// volumeAt finds a volume at a point of a group. All three are given by the names that users use.
func (s *Reader) volumeAt(ctx context.Context, group, point, volume string) (*pointdev.Device, *rpc.PointInfo, error) {
	info, err := s.findPoint(ctx, group, point)
	if err != nil {
		return nil, nil, err
	}
	d, err := pointdev.At(s.cluster.Calls, info, volume, point)
	return d, info, err
}

func (s *Reader) findPoint(ctx context.Context, group, point string) (*rpc.PointInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	id, _, err := s.groups.ID(ctx, group)
	if err != nil {
		return nil, err
	}
	return cluster.FindPoint(ctx, s.cluster.Calls, id.UUID[:], point)
}

// rangeGap is the largest run of zeroes that is merged into the surrounding data range.
const rangeGap = 64 << 10

// ReadAt implements admin.Content.
func (c pointContent) ReadAt(p []byte, off int64) error {
	if c.reading == nil {
		return c.Device.ReadAt(p, off)
	}

	c.reading.touch()
	err := c.Device.ReadAt(p, off)
	if errors.Is(err, rpc.ErrDamaged) {
		err = api.WithAdvice(fmt.Errorf("%w: %w", api.ErrDiffers, err),
			api.Step("to repair the damage, run", "weir scrub"),
			api.Step("if some remains, export the readable data with", "weir snapshot export VOLUME@POINT FILE --salvage"))
	}

	if end := c.reading.dataEnd.Load(); off < end && end <= off+int64(len(p)) {
		c.reading.ended.Add(1)
	}
	return err
}

// DataRanges implements admin.Content.
func (c pointContent) DataRanges(off, n int64) ([]api.Range, error) {
	list, err := c.Extents(off, n)
	if err != nil {
		return nil, err
	}

	var out []api.Range
	for _, e := range list {
		if e.Kind != target.Data {
			continue
		}
		if last := len(out) - 1; last >= 0 && e.Off-(out[last].Off+out[last].Len) <= rangeGap {
			out[last].Len = e.Off + e.Len - out[last].Off
			continue
		}
		out = append(out, api.Range{Off: e.Off, Len: e.Len})
	}

	if c.reading != nil {
		c.reading.listed(off, n, out)
	}
	return out, nil
}

// listed records the data ranges that were listed for the n bytes at off, to detect the start and
// end of an export.
func (r *reading) listed(off, n int64, data []api.Range) {
	if off == 0 {
		r.begun.Add(1)
	}
	switch last := len(data) - 1; {
	case off+n < r.device.Size():
	case last < 0:
		r.ended.Add(1)
	default:
		r.dataEnd.Store(data[last].Off + data[last].Len)
	}
}
