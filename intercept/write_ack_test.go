package intercept

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	hostBlock  = 4096
	hostBlocks = 12 // per writer
	hostLosses = 8  // power losses per host
)

// hostWriter is one thread of a host that keeps running while the gateway's machine loses power. It
// has its own blocks.
type hostWriter struct {
	rng   *rand.Rand
	first int64 // block
	holds [hostBlocks][]byte
	sent  map[int][]byte // unacknowledged writes, by block
}

// write sends writes until one is not acknowledged.
func (w *hostWriter) write(v *Volume) {
	for {
		n := 1 + w.rng.IntN(3)
		ops := make([]target.WriteOp, 0, n)
		w.sent = make(map[int][]byte)

		for _, i := range w.rng.Perm(hostBlocks)[:n] {
			p := make([]byte, hostBlock)
			if w.rng.IntN(5) > 0 {
				for j := range p {
					p[j] = byte(w.rng.Uint32())
				}
			}
			w.sent[i] = p
			ops = append(ops, target.WriteOp{Data: p, Off: (w.first + int64(i)) * hostBlock})
		}

		var err error
		switch w.rng.IntN(4) {
		case 0:
			err = v.WriteAt(ops[0].Data, ops[0].Off, false)
			w.only(ops[0])
		case 1:
			clear(ops[0].Data)
			err = v.Trim(ops[0].Off, hostBlock, false)
			w.only(ops[0])
		default:
			v.WriteBatch(ops)
			for _, op := range ops {
				err = errors.Join(err, op.Err)
			}
		}

		if err != nil {
			return
		}

		for i, p := range w.sent {
			w.holds[i] = p
		}
	}
}

// only records that op is the only prepared write that is sent.
func (w *hostWriter) only(op target.WriteOp) {
	w.sent = map[int][]byte{int(op.Off/hostBlock - w.first): op.Data}
}

// lost counts the blocks that hold neither the last acknowledged write nor the one in flight.
func (w *hostWriter) lost(t *testing.T, v *Volume) (n int) {
	t.Helper()
	for i := range w.holds {
		p := make([]byte, hostBlock)
		if err := v.ReadAt(p, (w.first+int64(i))*hostBlock); err != nil {
			t.Fatal(err)
		}
		if sent, ok := w.sent[i]; !bytes.Equal(p, w.holds[i]) && (!ok || !bytes.Equal(p, sent)) {
			n++
		}
		w.holds[i] = p
	}

	return n
}

// goesOn runs a host through gateway power losses at random operations. It returns the number of
// blocks that lacked an acknowledged write after a successful flush.
func goesOn(t *testing.T, seed uint64, cached bool) (lost int) {
	t.Helper()
	m, rng := vfstest.NewMem(seed), rand.New(rand.NewPCG(seed, 2))
	opt := func(m *vfstest.Mem) Options {
		o := scenarioOptions(m)
		o.Cached = func(ident.VolumeID) bool { return cached }
		return o
	}

	g, err := Create(scenarioDir, opt(m))
	if err != nil {
		t.Fatal(err)
	}

	writers := make([]*hostWriter, 4)
	for i := range writers {
		writers[i] = &hostWriter{rng: rand.New(rand.NewPCG(seed, uint64(10+i))), first: int64(i * hostBlocks)}
		for b := range writers[i].holds {
			writers[i].holds[b] = make([]byte, hostBlock)
		}
	}

	mustCreateVolume(t, g, "v", int64(len(writers))*hostBlocks*hostBlock)

	for range hostLosses {
		v, cut := volume(t, g, "v"), m.Ops()+1+rng.IntN(300)
		m.SetHook(func(op vfstest.Op) error {
			if op.Number >= cut {
				return vfstest.ErrPowerLost
			}
			return nil
		})

		var host sync.WaitGroup
		for _, w := range writers {
			host.Go(func() { w.write(v) })
		}

		host.Wait()
		m.PowerOff()
		_ = g.Close()

		m = m.AfterPowerLoss()
		if g, err = Open(scenarioDir, opt(m)); err != nil {
			t.Fatal(err)
		}

		v = volume(t, g, "v")
		if err := v.Flush(); err != nil {
			t.Fatal(err)
		}

		for _, w := range writers {
			lost += w.lost(t, v)
		}
	}

	closeGroup(t, g)
	return lost
}

// No flush succeeds for lost writes: a host that is unaware of a power loss finds every write
// acknowledged before it. With cached writes, the same host detects a loss.
//
//weir:race-soak-only
func TestHostGoesOn(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	found := 0
	for round := range uint64(3) {
		if lost := goesOn(t, seed+round, false); lost > 0 {
			t.Fatalf("seed %d: %d blocks without what was answered", seed+round, lost)
		}
		found += goesOn(t, seed+round, true)
	}

	if found == 0 {
		t.Error("no loss was found with cached writes either: the test sees nothing")
	}
}

// Turning off cached writes makes all previously acknowledged writes durable.
func TestSafetyIsChosenAgain(t *testing.T) {
	m := vfstest.NewMem(testenv.Seed(t))
	g, err := Create(scenarioDir, scenarioOptions(m))
	if err != nil {
		t.Fatal(err)
	}

	v := mustCreateVolume(t, g, "v", 64<<10)
	mustWrite(t, v, 0, fill(1, 20_000))
	if g.log.Synced() == g.log.Watermark() || !v.Cached() {
		t.Fatal("a cached write was made durable")
	}
	if err := v.SetCached(false); err != nil || g.log.Synced() != g.log.Watermark() {
		t.Errorf("%v; synced up to %d of %d", err, g.log.Synced(), g.log.Watermark())
	}

	closeGroup(t, g)
}
