package replicate

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// standbyOf returns an IncrementalRestore of r's group for another gateway in dir. near holds the
// local content of each volume.
func (r *rig) standbyOf(dir string, near [][]byte) *IncrementalRestore {
	return NewIncrementalRestore(RestoreOptions{
		Group:       r.group.ID(),
		GroupName:   "g",
		Provider:    r.store,
		Content:     r.store,
		Gateway:     ident.NewUUID(),
		GatewayName: "other",
		Dir:         dir,
		Intercept:   intercept.Options{LogBudget: 64 << 20},
		Near: func(v ident.VolumeID, b []byte, off int64) bool {
			for i, known := range r.group.Volumes() {
				if known.ID() == v && i < len(near) {
					return copy(b, near[i][off:]) == len(b)
				}
			}
			return false
		},
	})
}

// head returns the store's head.
func (r *rig) head() Head {
	r.store.mu.Lock()
	defer r.store.mu.Unlock()

	h := Head{Point: r.store.headLocked()}
	for _, v := range r.group.Volumes() {
		h.Volumes = append(h.Volumes, chain.VolumeState{
			Volume:    v.ID(),
			Name:      v.Name(),
			Size:      v.Size(),
			BlockSize: v.BlockSize(),
			State:     r.group.Ledger().States[v.ID()],
		})
	}

	return h
}

// TestFilling tracks a gateway that keeps committing, is closed and reopened in between, and then
// takes the group. Blocks whose hash already matches are not transferred.
func TestFilling(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	r := newRig(t)
	v := r.volume("v", 4<<20)
	r.volume("w", 64<<10+512)
	r.start()

	old := make([]byte, 4<<20)
	for i := range old {
		old[i] = byte(i>>12) ^ byte(i*7) | 1
	}

	if err := v.WriteAt(old, 0, false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	old[77*4096] ^= 1 // the old source was changed meanwhile
	dir := t.TempDir() + "/x"
	s := r.standbyOf(dir, [][]byte{old})
	if err := s.Advance(t.Context(), r.head()); err != nil {
		t.Fatal(err)
	}
	if f := s.Filled(); f.Fetched != 4096 || f.Near != 4<<20-4096 || s.At() != r.head().Point {
		t.Errorf("first %+v at %s", f, s.At())
	}

	for round := range 4 {
		if round == 2 {
			s.Close()
			s = r.standbyOf(dir, nil)
		}

		before := s.Filled().Fetched
		if err := v.WriteAt([]byte{byte(rnd.Uint32()) | 1, 511: 3}, int64(round)*8192, false); err != nil {
			t.Fatal(err)
		}
		if err := v.WriteZeroes(int64(round+20)*4096, 4096, 0); err != nil {
			t.Fatal(err)
		}

		r.commit()
		if err := s.Advance(t.Context(), r.head()); err != nil {
			t.Fatalf("round %d: %v", round, err)
		}
		if got := s.Filled().Fetched - before; got != 4096 {
			t.Errorf("round %d fetched %d bytes for one block", round, got)
		}
	}

	r.commit()
	done, err := s.Finish(t.Context(), ident.UUID{})
	if err != nil || done.Point != r.head().Point {
		t.Fatalf("%+v, %v", done, err)
	}

	r.fenced(rpc.ErrStaleTerm)
	o := &rig{t: t, dir: dir, store: r.store, gateway: ident.NewUUID(), act: Restored}
	if o.group, err = intercept.Open(dir, intercept.Options{LogBudget: 64 << 20}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = o.group.Close() }()

	for _, v := range o.group.Volumes() {
		o.same(v)
	}
}

// TestFillingOnABadDisk fails a sync after a restore has written its data. The next attempt
// completes it, and the result survives a power loss.
func TestFillingOnABadDisk(t *testing.T) {
	for _, fails := range []string{"base", ".leaf", ".seg"} {
		t.Run(fails, func(t *testing.T) {
			seed := testenv.Seed(t)
			t.Logf("seed %d", seed)
			r := newRig(t)
			v := r.volume("v", 1<<20)
			r.start()

			want := bytes.Repeat([]byte("some content"), 1<<20/12)
			if err := v.WriteAt(want[:1<<19], 4096, false); err != nil {
				t.Fatal(err)
			}

			r.commit()
			mem := vfstest.NewMem(seed)
			s := r.standbyOf("/x", nil)
			s.opt.Intercept.FS = mem
			defer s.Close()

			var filled, failed bool
			mem.SetHook(func(op vfstest.Op) error {
				filled = filled || (op.Name == "write" && strings.HasSuffix(op.Path, ".raw"))
				if filled && !failed && op.Name == "sync" && strings.Contains(op.Path, fails) {
					failed = true
					return errors.New("injected")
				}
				return nil
			})

			err := s.Advance(t.Context(), r.head())
			if err == nil {
				_, err = s.Finish(t.Context(), ident.UUID{})
			}
			if err == nil || !failed {
				t.Fatalf("failed %t: %v", failed, err)
			}
			if done, err := s.Finish(t.Context(), ident.UUID{}); err != nil || done.Point != r.head().Point {
				t.Fatalf("%+v, %v", done, err)
			}

			g, err := intercept.Open("/x", intercept.Options{LogBudget: 64 << 20, FS: mem.AfterPowerLoss()})
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = g.Close() }()

			got := make([]byte, 1<<19)
			if err := g.Volumes()[0].ReadAt(got, 4096); err != nil || !bytes.Equal(got, want[:1<<19]) {
				t.Errorf("the content is not that of the point, %v", err)
			}
		})
	}
}

// lying reports too few changes, or none.
type lying struct {
	*store
	storeConn
	err error
}

func (l lying) Source(p ident.Point, v chain.VolumeState, near blocksync.Reader) *blocksync.Source {
	l.storeConn = storeConn{storeVolume: storeVolume{l.store, p, v.Volume}}
	return blocksync.SourceAt(l, p, v, near)
}

func (l lying) Invoke(ctx context.Context, method string, request, reply any, _ ...grpc.CallOption) error {
	if changes, ok := reply.(*rpc.ChangedBlocksReply); ok {
		changes.Next = 4 << 20
		return l.err
	}
	return l.storeConn.Invoke(ctx, method, request, reply)
}

// If the provider omits changes, the state hash reveals that.
func TestFillingIsNotLiedTo(t *testing.T) {
	for name, err := range map[string]error{"too few": nil, "none": errors.New("injected")} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			v := r.volume("v", 4<<20)
			r.start()
			s := r.standbyOf(t.TempDir()+"/x", nil)
			s.opt.Content = lying{store: r.store, err: err}
			defer s.Close()

			for i := range 3 {
				if err := v.WriteAt(bytes.Repeat([]byte{byte(i + 1)}, 4096), int64(i)<<20, false); err != nil {
					t.Fatal(err)
				}
				r.commit()
				if err := s.Advance(t.Context(), r.head()); err != nil {
					t.Fatal(err)
				}
			}

			if f := s.Filled(); f.Fetched != 3*4096 {
				t.Errorf("%+v", f)
			}
		})
	}
}

// TestFillingFinishesAgain fails once to turn the directory into a group, and retries both after
// the failure and after the success.
func TestFillingFinishesAgain(t *testing.T) {
	r := newRig(t)
	v := r.volume("v", 4<<20)
	r.start()

	if err := v.WriteAt(bytes.Repeat([]byte{5}, 8192), 4096, false); err != nil {
		t.Fatal(err)
	}

	r.commit()
	dir := t.TempDir() + "/x"
	s := r.standbyOf(dir, nil)
	defer s.Close()

	if err := s.Advance(t.Context(), r.head()); err != nil {
		t.Fatal(err)
	}

	mark := filepath.Join(dir, checkpoint.FileName)
	if err := os.Mkdir(mark, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Finish(t.Context(), ident.UUID{}); err == nil {
		t.Fatal("a folder became a group that cannot be one")
	}

	for range 2 {
		if err := os.Remove(mark); err != nil {
			t.Fatal(err)
		}
		if f, err := s.Finish(t.Context(), ident.UUID{}); err != nil || f.Point != r.head().Point || f.Fetched != 8192 {
			t.Fatalf("%+v, %v", f, err)
		}
	}

	r.fenced(rpc.ErrStaleTerm)
}

func TestSuccessor(t *testing.T) {
	a := ident.Point{
		Group:    ident.GroupID{UUID: ident.NewUUID()},
		Timeline: ident.Timeline{UUID: ident.NewUUID()},
		End:      7,
	}

	b := a
	b.End++
	again := a
	if chain.Successor(again) != chain.Successor(a) || chain.Successor(a) == chain.Successor(b) {
		t.Error("the successor is not that of the point")
	}
	if (Head{Point: a, Gateway: chain.Successor(b)}).HandedOver() || !(Head{Point: b, Gateway: chain.Successor(b)}).HandedOver() || (Head{}).HandedOver() {
		t.Error("a head that was handed over is not told")
	}
}
