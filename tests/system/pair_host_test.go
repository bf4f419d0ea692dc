package system

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	pairVolumeBytes = 4 << 20
	pairHostPace    = 20 * time.Millisecond
)

// pairHostFlags create the volumes of a pairHost: one for NBD, one for iSCSI, and one for the
// counter.
var pairHostFlags = []string{"--volume", "n:4M", "--volume", "i:4M", "--volume", "counter:1M"}

type hostConnection interface {
	stamp.Device
	stamp.Reader
	Close() error
}

// reconnecting is a volume as a host's driver sees it: after a broken connection it connects again,
// and repeats the unanswered requests. It has no timeout for requests, so it depends on the new
// primary to reset a dead connection.
type reconnecting struct {
	host *pairHost
	dial func() (hostConnection, error)

	mu   sync.Mutex
	conn hostConnection
}

// connection returns a connection other than broken.
func (d *reconnecting) connection(broken hostConnection) (hostConnection, error) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.conn != nil && d.conn == broken {
		_ = d.conn.Close()
		d.conn = nil
	}

	for d.conn == nil {
		conn, err := d.dial()
		if err == nil {
			d.conn = conn
		} else if backoff.Sleep(d.host.ctx, pairHostPace) != nil {
			return nil, err
		}
	}

	return d.conn, nil
}

func (d *reconnecting) do(request func(hostConnection) error) error {
	defer d.host.notePause(time.Now())

	var broken hostConnection
	for {
		conn, err := d.connection(broken)
		if err != nil {
			return err
		}

		if err := request(conn); !errors.Is(err, errLost) {
			return err
		}
		broken = conn
	}
}

func (d *reconnecting) WriteAt(p []byte, off int64, fua bool) error {
	return d.do(func(c hostConnection) error { return c.WriteAt(p, off, fua) })
}

func (d *reconnecting) WriteZeroes(off, n int64) error {
	return d.do(func(c hostConnection) error { return c.WriteZeroes(off, n) })
}

func (d *reconnecting) Flush() error { return d.do(hostConnection.Flush) }

func (d *reconnecting) ReadAt(p []byte, off int64) error {
	return d.do(func(c hostConnection) error {
		if _, nbd := c.(nbdDevice); nbd {
			return nbdLost(c.ReadAt(p, off))
		}
		return iscsiLost(c.ReadAt(p, off))
	})
}

// pairHost runs the stamped workload at the service address. It also writes a counter, and checks
// that no read returns a value below one that was acknowledged before the read began.
type pairHost struct {
	rig          *pairRig
	ctx          context.Context
	rng          *rand.Rand
	history      *stamp.History
	volumes      [2]*reconnecting
	counter      *reconnecting
	stopWorkload context.CancelFunc
	workers      sync.WaitGroup
	failure      atomic.Pointer[error]
	acknowledged atomic.Uint64 // the counter's value
	reads        atomic.Int64
	pause        atomic.Int64
}

func newPairHost(r *pairRig, rng *rand.Rand) *pairHost {
	ctx, cancel := context.WithCancel(r.ctx)
	h := &pairHost{rig: r, ctx: ctx, rng: rng, history: stamp.NewHistory(rng.Uint64())}
	r.t.Cleanup(cancel)

	overNBD := func(volume string) *reconnecting {
		return &reconnecting{
			host: h,
			dial: func() (hostConnection, error) {
				c, err := client.Dial(pairNBD, volume)
				return nbdDevice{c}, err
			},
		}
	}

	h.counter, h.volumes[0] = overNBD("counter"), overNBD("n")
	h.volumes[1] = &reconnecting{
		host: h,
		dial: func() (hostConnection, error) {
			s, err := initiator.Dial(ctx, pairISCSI, "iqn.2026-11.io.weir:i", initiator.Options{})
			return iscsiDevice{s}, err
		},
	}

	return h
}

func (h *pairHost) fail(err error) {
	if err != nil {
		h.failure.CompareAndSwap(nil, &err)
	}
}

func (h *pairHost) notePause(began time.Time) {
	for pause := int64(time.Since(began)); ; {
		if longest := h.pause.Load(); pause <= longest || h.pause.CompareAndSwap(longest, pause) {
			return
		}
	}
}

// longestPause returns the duration of the slowest request since the last call.
func (h *pairHost) longestPause() time.Duration { return time.Duration(h.pause.Swap(0)) }

func (h *pairHost) start() {
	ctx, stop := context.WithCancel(h.ctx)
	h.stopWorkload = stop

	w := stamp.Workload{
		Seed:     h.rng.Uint64(),
		InFlight: 3,
		Blocks:   pairVolumeBytes / stamp.BlockSize,
		Pause:    pairHostPace,
	}

	h.workers.Go(func() { h.fail(w.Run(ctx, h.history, []stamp.Device{h.volumes[0], h.volumes[1]}, []uint32{0, 1})) })
	for _, request := range []func() error{h.count, func() error { return h.checkCounter(h.counter) }} {
		h.workers.Go(func() {
			for backoff.Sleep(ctx, pairHostPace) == nil {
				h.fail(request())
			}
		})
	}
}

func (h *pairHost) count() error {
	block, next := make([]byte, stamp.BlockSize), h.acknowledged.Load()+1
	binary.LittleEndian.PutUint64(block, next)
	err := h.counter.WriteAt(block, 0, false)
	if err == nil {
		h.acknowledged.Store(next)
	}
	return err
}

func (h *pairHost) checkCounter(r stamp.Reader) error {
	block, least := make([]byte, stamp.BlockSize), h.acknowledged.Load()
	if err := r.ReadAt(block, 0); err != nil {
		return err
	}
	h.reads.Add(1)
	if got := binary.LittleEndian.Uint64(block); got < least {
		return fmt.Errorf("a read has gone back in time: it returned %d after %d was acknowledged", got, least)
	}
	return nil
}

// readFrom connects to a gateway's own address, which stays valid when the service address moves.
// Each call of read starts one read of the counter there, which must either return a current value
// or end with the connection.
func (h *pairHost) readFrom(m *pairMember) (read, hangUp func()) {
	c, err := client.Dial(m.addr+":10809", "counter")
	if err != nil { // the roles have just changed
		return func() {}, func() {}
	}
	return func() {
		go func() {
			if err := h.checkCounter(c); !errors.Is(err, client.ErrDisconnected) {
				h.fail(err)
			}
		}()
	}, func() { _ = c.Close() }
}

// await waits for a state, and ends the test as soon as the host has seen an error.
func (h *pairHost) await(state string, reached func() bool) {
	h.rig.t.Helper()
	testenv.Until(h.rig.t, state, func() bool { return h.failure.Load() != nil || reached() })
	if err := h.failure.Load(); err != nil {
		h.rig.t.Fatalf("the host has seen an error: %v", *err)
	}
}

// progress waits until the counter has advanced n times.
func (h *pairHost) progress(n uint64) {
	h.rig.t.Helper()
	want := h.acknowledged.Load() + n
	h.await("the host's writes are acknowledged", func() bool { return h.acknowledged.Load() >= want })
}

// stopAndCheck ends the workload once all its requests are answered, and checks that the volumes
// have every write.
func (h *pairHost) stopAndCheck() {
	h.rig.t.Helper()
	h.stopWorkload()

	s := stamp.State{}
	var done atomic.Bool
	go func() {
		defer done.Store(true)
		h.workers.Wait()
		for i, v := range h.volumes {
			h.fail(h.history.ReadState(s, uint32(i), v, pairVolumeBytes))
		}
		h.fail(h.checkCounter(h.counter))
	}()

	h.await("all requests of the host are answered", done.Load)
	if err := h.history.Check(s, stamp.ProcessDeath()); err != nil {
		h.rig.t.Fatalf("acknowledged writes are lost: %v", err)
	}

	h.history.Continue(s)
}
