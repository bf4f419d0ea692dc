package replicate

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/signature"
	"github.com/weirstor/weir/tests/testenv"
)

// vmRig copies a simulated disk in rounds to a group without a local copy. Every commit must show a
// state that a round has sealed.
type vmRig struct {
	*rig
	rnd    *rand.Rand
	id     ident.VolumeID
	rounds intercept.Rounds
	sealed map[leaf.State]bool // guarded by store.mu

	diskMu sync.Mutex
	disk   []byte
	hidden bool // the gateway cannot read the disk between rounds
}

const vmDiskBytes = 2<<20 + 512

func newVMRig(t *testing.T) *vmRig { return newVMRigOf(t, vmDiskBytes) }

func newVMRigOf(t *testing.T, size int) *vmRig {
	r := &vmRig{
		rig:    &rig{t: t, dir: t.TempDir(), store: newStore(), gateway: ident.NewUUID()},
		rnd:    rand.New(rand.NewPCG(testenv.Seed(t), 0)),
		rounds: intercept.Rounds{PartialUpTo: intercept.FirstRound, Began: time.Now()},
		sealed: map[leaf.State]bool{},
		disk:   make([]byte, size),
	}

	r.store.fault = func(call string, after bool) error {
		if call == "commit" && after {
			if v := r.store.commits[len(r.store.commits)-1].Volumes[0]; v.Volume != r.id || !r.sealed[stateOf(r.id, r.store.content[r.id])] && (!v.Partial || len(r.sealed) > 1) {
				t.Errorf("commit %d shows a state that the disk never had", len(r.store.commits))
			}
		}
		return nil
	}

	r.must(r.open(intercept.Create))
	t.Cleanup(r.close)
	r.must(r.group.SetLocalCopy(intercept.HashesOnly))
	r.id = r.volume("v", int64(size)).ID()
	r.start()
	r.overwrite(0, size, 16)
	r.settle()
	return r
}

func (r *vmRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// open opens the group with a log that every large round overflows.
func (r *vmRig) open(open func(string, intercept.Options) (*intercept.Group, error)) (err error) {
	if r.group, err = open(r.dir, intercept.Options{LogBudget: 1 << 20}); err != nil {
		return err
	}

	r.group.SetRounds(r.rounds, time.Time{})

	r.group.SetDiskReader(func(_ ident.VolumeID, p []byte, off int64) error {
		r.diskMu.Lock()
		defer r.diskMu.Unlock()
		if r.hidden {
			return os.ErrPermission
		}
		return flat(r.disk).ReadAt(p, off)
	})

	return nil
}

func (r *vmRig) close() {
	if r.must(r.halt()); r.group != nil {
		r.must(r.group.Close())
	}
}

func (r *vmRig) change(f func()) {
	r.diskMu.Lock()
	defer r.diskMu.Unlock()
	f()
}

// overwrite fills a range of the disk with random bytes below limit.
func (r *vmRig) overwrite(off, n, limit int) {
	r.change(func() {
		for i := off; i < min(off+n, len(r.disk)); i++ {
			r.disk[i] = byte(r.rnd.IntN(limit))
		}
	})
}

// send writes the blocks below end whose leaves differ.
func (r *vmRig) send(end int64) {
	v, have := r.group.Volumes()[0], make([]leaf.Leaf, blockdiff.Blocks(end))
	r.group.BeginRound()
	scheme := v.Scheme()
	r.must(errors.Join(v.SetCached(true), v.Leaves(scheme, have, 0)))
	for i, l := range have {
		if b := blockdiff.Block(r.disk, i); scheme.Of(int64(i), b) != l {
			r.must(v.WriteAt(b, int64(i)*leaf.BlockSize, false))
		}
	}
}

func (r *vmRig) round() {
	r.send(int64(len(r.disk)))
	r.store.mu.Lock()
	r.sealed[stateOf(r.id, r.disk)] = true
	r.store.mu.Unlock()
	_, err := r.group.SealRound(time.Now(), func(rounds intercept.Rounds) error { r.rounds = rounds; return nil })
	r.must(err)
}

func (r *vmRig) allCommitted() error {
	if r.group.Ledger().Committed.End < r.group.LastSeq() {
		return fmt.Errorf("not committed: %s", r.ship.Status().Reason)
	}
	return nil
}

func (r *vmRig) stage(end int64) {
	r.send(end)
	testenv.Eventually(r.t, "the writes are staged", func() error {
		if r.must(r.group.StageRound()); r.group.Stalled() {
			return nil
		}
		return r.allCommitted()
	})
}

// settle runs rounds until the provider has the disk's content, and returns the size of the last
// commit's packs.
func (r *vmRig) settle() int64 {
	r.t.Helper()
	r.round()

	testenv.Eventually(r.t, "the round is committed", func() error {
		if len(r.group.Volumes()[0].Wanted(1)) > 0 {
			r.round()
		}
		return r.allCommitted()
	})

	r.store.mu.Lock()
	defer r.store.mu.Unlock()

	if len(r.store.content) != 1 || !bytes.Equal(r.store.content[r.id], r.disk) {
		r.t.Fatalf("the provider has %d volumes, or not the disk's content", len(r.store.content))
	}
	return r.store.commits[len(r.store.commits)-1].PackBytes()
}

// checkReads checks that the gateway returns the disk's content and leaves, or admits that it lacks
// them.
func (r *vmRig) checkReads() {
	v, leaves := r.group.Volumes()[0], make([]leaf.Leaf, blockdiff.Blocks(vmDiskBytes))
	scheme := v.Scheme()
	r.must(v.Leaves(scheme, leaves, 0))
	for i, l := range leaves {
		want, off := blockdiff.Block(r.disk, i), int64(i)*leaf.BlockSize
		got := make([]byte, len(want))
		if v.ReadAt(got, off) == nil && !bytes.Equal(got, want) || l != leaf.Bad && l != scheme.Of(int64(i), want) || v.DataFrom(off, off+1) > off && !leaf.IsZero(want) {
			r.t.Fatalf("the gateway returns wrong content or a wrong leaf for block %d", i)
		}
	}
}

func (r *vmRig) awaitEviction() {
	testenv.Eventually(r.t, "the content is evicted", func() error {
		b, err := os.ReadFile(filepath.Join(r.dir, "base-"+r.id.String()+".raw"))
		if !leaf.IsZero(b) || !errors.Is(r.group.Volumes()[0].ReadKept(b, 0), intercept.ErrNotKept) {
			return errors.New("the gateway has content")
		}
		return err
	})
}

func TestWithoutCopyFindsOldContent(t *testing.T) {
	r := newVMRig(t)
	r.awaitEviction()

	for _, step := range []struct {
		name   string
		most   int64
		change func()
	}{
		{"a copy of unchanged blocks", 2000, func() { copy(r.disk[1<<20+100:], r.disk[:200_000]) }},
		{"a shift within overwritten blocks", 2000, func() { copy(r.disk[500_077:], r.disk[500_000:700_000]) }},
		{"one byte in each of 100 blocks", 100 * signature.GrainBytes, func() {
			for i := range 100 {
				r.disk[vmDiskBytes-1-i*5000]++
			}
		}},
	} {
		r.change(step.change)
		if sent := r.settle(); sent > step.most {
			t.Errorf("%s took %d bytes, want at most %d", step.name, sent, step.most)
		}
	}
}

func TestWithoutCopyDetectsEncryption(t *testing.T) {
	r := newVMRig(t)
	const n = 1 << 20
	for i := range 4 { // each half of the disk twice, the second half in staged rounds
		r.overwrite(i/2*n, n, 256)
		if i >= 2 {
			r.stage(vmDiskBytes)
		}
		if sent := r.settle(); i >= 2 && sent > 500 {
			t.Errorf("publishing a staged round took %d bytes", sent)
		}
		r.settle() // the status follows the commit
		if got, want := r.ship.Status().Scrambled[r.id], uint64(i/2+1)*n; got != want {
			t.Fatalf("after step %d, %d bytes count as scrambled, want %d", i, got, want)
		}
	}
}

//weir:race-soak-only
func TestWithoutCopyRandom(t *testing.T) {
	r := newVMRig(t)
	steps, rollBack := 150, r.store.state()
	if testing.Short() {
		steps = 25
	}

	for step := range steps {
		if step == steps/3 {
			r.issueKey()
		}

		testenv.Progress(t, "step %d", step)
		off, n := r.rnd.IntN(vmDiskBytes), 1<<r.rnd.IntN(21)
		r.overwrite(off, n, 1<<(4*r.rnd.IntN(3)))
		r.change(func() { copy(r.disk[r.rnd.IntN(vmDiskBytes):], r.disk[off/2:][:n/2]) })

		switch r.rnd.IntN(10) {
		case 0:
			r.send(int64(off))
		case 1, 2:
			r.stage(int64(off))
		case 3:
			r.stage(vmDiskBytes)
			r.settle()
		case 4:
			r.close()
			r.must(r.open(intercept.Open))
			r.start()
		case 5:
			r.must(r.halt())
			r.round()
			r.checkReads()
			r.start()
		case 6:
			r.change(func() { r.hidden = !r.hidden })
		case 7:
			r.must(r.halt())
			rollBack()
			r.start()
			r.settle()
			rollBack = r.store.state()
		default:
			r.round()
		}
	}

	r.settle()
	r.awaitEviction()
}

// Damage to any file is refused at the start or repaired by rounds. It never yields wrong content,
// not even zeroes.
//
//weir:race-soak-only
//weir:extra
func TestWithoutCopyDamageSweep(t *testing.T) {
	states := map[string]func(*vmRig){
		"committed": func(r *vmRig) { r.settle() },
		"staged":    func(r *vmRig) { r.stage(vmDiskBytes) },
		"unsent":    func(r *vmRig) { r.must(r.halt()); r.round() },
	}

	for name, reach := range states {
		r := newVMRig(t)
		older := damagetest.Read(t, r.dir, 4<<20)
		r.overwrite(300_000, 1_300_000, 256)
		reach(r)
		r.change(func() { r.hidden = true })
		r.close()
		r.group = nil

		files, source, putBack, term := damagetest.Read(t, r.dir, 4<<20), r.dir, r.store.state(), r.term
		for _, kind := range files.Kinds() {
			for _, how := range damagetest.Changes {
				victims := files.Victims(kind, how, older)
				if len(victims) == 0 || testing.Short() && (!strings.HasPrefix(kind, "base") || name != "committed") {
					continue
				}

				t.Run(fmt.Sprint(name, "/", kind, "/", how), func(sub *testing.T) {
					r.t, r.dir, r.term = sub, sub.TempDir(), term
					defer func() { r.t, r.group = t, nil }()

					putBack()
					r.must(os.CopyFS(r.dir, os.DirFS(source)))
					files.Apply(sub, r.dir, victims[r.rnd.IntN(len(victims))], how, older, r.rnd)

					if err := r.open(intercept.Open); err != nil && strings.HasPrefix(kind, "log") {
						sub.Log("refused:", err)
						return
					} else if err != nil {
						sub.Fatal(err)
					}
					defer r.close()

					r.checkReads()
					r.start()
					r.settle()
					r.checkReads()
				})
			}
		}
	}
}

func TestRestoreHashesOnly(t *testing.T) {
	r := newVMRig(t)
	r.overwrite(0, 100_000, 16)
	r.stage(vmDiskBytes) // the new gateway inherits this staging volume

	opt := RestoreOptions{
		Group:      r.group.ID(),
		Provider:   r.store,
		Content:    r.store,
		Gateway:    ident.NewUUID(),
		Dir:        t.TempDir(),
		HashesOnly: true,
		Intercept:  intercept.Options{LogBudget: 1 << 20},
	}

	r.close()
	filled, err := Restore(t.Context(), opt)
	r.dir, r.gateway, r.act = opt.Dir, opt.Gateway, Restored
	r.must(errors.Join(err, r.open(intercept.Open)))
	r.awaitEviction()
	r.start()
	r.stage(50_000)

	if sent := r.settle(); filled.Fetched > 0 || sent > 100_000 {
		t.Errorf("%d bytes were fetched, and %d sent", filled.Fetched, sent)
	}
}

func TestPutsInFlightGrowWithTheMachine(t *testing.T) {
	if small, large, tight := putsInFlight(1, 8<<30), putsInFlight(16, 8<<30), putsInFlight(16, 256<<20); small != 4 || large != 32 || tight != 8 {
		t.Errorf("%d, %d and %d packs in flight", small, large, tight)
	}
}
