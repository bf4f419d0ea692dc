package clone

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// answered writes to a clone until power is lost at operation cut. It returns the acknowledged
// content, the expected content after each write in flight, and the file system after the loss.
func answered(t *testing.T, seed uint64, cut int, cached bool) (answered []byte, sent [][]byte, after *vfstest.Mem) {
	t.Helper()
	fs, rng, base := vfstest.NewMem(seed), rand.New(rand.NewPCG(seed, 4)), newMemory(1, size)
	s := hostSet(t, fs, base, cached)
	defer func() { _ = s.Close() }()

	c, err := s.Create(t.Context(), specOf("c", "v"))
	if err != nil {
		t.Fatal(err)
	}

	d, last := c.Devices()[0], fs.Ops()+cut
	fs.SetHook(func(op vfstest.Op) error {
		if op.Number >= last {
			return vfstest.ErrPowerLost
		}
		return nil
	})

	answered = contentOf(t, d)
	for {
		ops := make([]target.WriteOp, 1+rng.IntN(3))
		next := answered
		sent = nil
		for i := range ops {
			ops[i] = target.WriteOp{Data: make([]byte, 512*(1+rng.IntN(12))), Off: int64(512 * rng.IntN(size/512-12))}
			if rng.IntN(4) > 0 {
				fillRandom(rng, ops[i].Data)
			}
			next = bytes.Clone(next) // writes in one batch may overlap
			copy(next[ops[i].Off:], ops[i].Data)
			sent = append(sent, next)
			if len(ops) == 1 {
				err = d.WriteAt(ops[i].Data, ops[i].Off, false)
			}
		}

		if len(ops) > 1 {
			d.WriteBatch(ops)
			for _, op := range ops {
				err = errors.Join(err, op.Err)
			}
		}

		if err != nil {
			return answered, sent, fs.AfterPowerLoss()
		}

		answered = next
	}
}

func hostSet(t *testing.T, fs vfs.FS, base *memory, cached bool) *Set {
	t.Helper()
	s, err := Open(Options{
		Dir:    dir,
		FS:     fs,
		Pins:   newPins(),
		Base:   func(ident.Point, Volume) Base { return base },
		Retry:  time.Millisecond,
		Cached: cached,
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// A host that keeps running while its clone's machine loses power finds all acknowledged writes.
// With cached writes, some are occasionally lost.
func TestHostGoesOn(t *testing.T) {
	seed, missing := testenv.Seed(t), 0
	t.Logf("seed %d", seed)

	for n := range uint64(30) {
		for _, cached := range []bool{false, true} {
			want, sent, fs := answered(t, seed+n, 10+4*int(n), cached)
			s := hostSet(t, fs, newMemory(1, size), cached)
			d := s.Find("c").Devices()[0]
			if err := d.Flush(); err != nil {
				t.Fatal(err)
			}

			got, lost := contentOf(t, d), false
			for i := range got {
				lost = lost || got[i] != want[i] && !slices.ContainsFunc(sent, func(b []byte) bool { return b[i] == got[i] })
			}

			mustClose(t, s)
			switch {
			case lost && !cached:
				t.Fatalf("seed %d: the flush succeeds, and an answered write is missing", seed+n)
			case lost:
				missing++
			}
		}
	}

	if missing == 0 {
		t.Error("nothing was missing with cached writes either: the test sees nothing")
	}
}
