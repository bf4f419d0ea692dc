package replicate

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// Amounts of free space for an outageRig.
const (
	plentyFree = 1 << 40
	littleFree = 1 << 30  // the gateway keeps no old content that the provider has
	lastFree   = 17 << 20 // nor that of the epoch in flight
)

type reportingDisk struct {
	vfs.OS
	free atomic.Int64
}

func (d *reportingDisk) Free(string) (int64, bool) { return d.free.Load(), true }

// outageRig is a rig with one committed volume, whose later writes are destaged before their
// commit. No shipper runs.
type outageRig struct {
	*rig
	disk    reportingDisk
	v       *intercept.Volume
	want    []byte
	fetches int // reads of the provider's content; guarded by the store's lock
}

func newOutageRig(t *testing.T, content []byte) *outageRig {
	r := &outageRig{
		rig: &rig{
			t:       t,
			dir:     t.TempDir() + "/group",
			store:   newStore(),
			gateway: ident.NewUUID(),
		},
		want: make([]byte, len(content)),
	}

	r.disk.free.Store(plentyFree)
	var err error
	r.group, err = intercept.Create(r.dir, intercept.Options{
		FS:         &r.disk,
		LogBudget:  64 << 20,
		SpareBytes: 4 * littleFree,
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.halt(); _ = r.group.Close() })

	r.v = r.volume("v", int64(len(content)))
	r.write(0, content)
	r.catchUp()
	r.group.SetReplication(false)

	r.store.fault = func(call string, after bool) error {
		if call == "read" && after {
			r.fetches++
		}
		return nil
	}

	return r
}

func (r *outageRig) write(off int, p []byte) {
	copy(r.want[off:], p)
	if err := r.v.WriteAt(p, int64(off), false); err != nil {
		r.t.Error(err)
	}
}

func (r *outageRig) destage() {
	if _, err := r.group.Seal(r.t.Context(), ""); err != nil {
		r.t.Error(err)
	}
	testenv.Until(r.t, "the writes are destaged", func() bool { return r.group.Pending().Epochs == 0 })
}

// catchUp replicates all writes, and returns the shipper's status and the size of the packs.
func (r *outageRig) catchUp() (_ Status, sent int64) {
	earlier := len(r.store.commits)
	r.start()
	r.commit()

	if err := r.halt(); err != nil {
		r.t.Fatal(err)
	}
	if !bytes.Equal(r.store.content[r.v.ID()], r.want) {
		r.t.Fatal("the provider has other content")
	}

	for _, c := range r.store.commits[earlier:] {
		sent += c.PackBytes()
	}

	return r.ship.Status(), sent
}

func randomContent(seed byte, n int) []byte {
	p := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{seed}).Read(p) // never fails
	return p
}

// tableRows returns n bytes of text that resembles the rows of a table.
func tableRows(seed uint64, n int) []byte {
	rng, p := rand.New(rand.NewPCG(seed, 0)), make([]byte, 0, n+100)
	for id := 0; len(p) < n; id++ {
		p = fmt.Appendf(p, "%08d,customer-%06d,%08x,%d.%02d,open\n", id, rng.IntN(1e6), rng.Uint32(), rng.IntN(1e4), rng.IntN(100))
	}
	return p[:n]
}

// editEveryBlock changes 64 bytes in each block.
func (r *outageRig) editEveryBlock() {
	p, edits := bytes.Clone(r.want), tableRows(7, len(r.want)/leaf.BlockSize*64)
	for i := range len(p) / leaf.BlockSize {
		copy(p[i*leaf.BlockSize+i*61%4000:], edits[i*64:][:64])
	}
	r.write(0, p)
}

// TestOutageCost measures the bytes that catching up takes with and without the old content.
// The gateway must not make up for the old content by reading it from the provider.
func TestOutageCost(t *testing.T) {
	size := 16 << 20
	if testing.Short() {
		size = 1 << 20
	}

	for name, change := range map[string]func(*outageRig){
		"random":  func(r *outageRig) { r.write(0, randomContent(1, size)) },
		"rows":    func(r *outageRig) { r.write(0, tableRows(2, size)) },
		"edits":   (*outageRig).editEveryBlock,
		"rewrite": func(r *outageRig) { r.write(0, r.want) },
	} {
		t.Run(name, func(t *testing.T) {
			var sent []int64
			for _, free := range []int64{plentyFree, littleFree} {
				r := newOutageRig(t, tableRows(1, size))
				r.disk.free.Store(free)
				change(r)
				r.destage()
				_, n := r.catchUp()
				sent = append(sent, n)
				if r.fetches > 16 {
					t.Errorf("the provider's content was read %d times", r.fetches)
				}
			}

			t.Logf("%d MiB written: %d KiB sent with the old content, %d KiB without", size>>20, sent[0]>>10, sent[1]>>10)
			if name == "edits" && sent[0]*4 > sent[1] {
				t.Error("the old content was not used, or not given up")
			}
		})
	}
}

// Encrypting data counts towards the ransomware alert also without the old content. Replacing data
// that was incompressible does not.
func TestScramblingIsSeenWithoutOldContent(t *testing.T) {
	const size = 1 << 20
	for scrambles, content := range map[bool][]byte{true: tableRows(1, size), false: randomContent(1, size)} {
		r := newOutageRig(t, content)
		r.disk.free.Store(littleFree)
		r.write(0, randomContent(2, size))
		r.destage()
		status, _ := r.catchUp()
		if n := status.Scrambled[r.v.ID()]; n > size/2 != scrambles || r.fetches == 0 {
			t.Errorf("%d bytes count as scrambled after %d samples; old content compressible: %v", n, r.fetches, scrambles)
		}
	}
}

// Old content that is freed while its epoch is being packaged is read from the provider.
func TestOldContentIsFreedDuringPackaging(t *testing.T) {
	before := tableRows(1, 1<<20)
	r := newOutageRig(t, before)
	r.editEveryBlock()
	r.destage()

	e, err := r.group.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer r.group.Requeue(e)

	old := r.ship.withFallbacks(t.Context(), e.Volumes(), r.group.Ledger().Committed)[0].Old
	r.disk.free.Store(littleFree)
	got := make([]byte, len(before))
	testenv.Until(t, "the old content is freed", func() bool { return e.Volumes()[0].Old.ReadAt(got, 0) != nil })

	if err := old.ReadAt(got, 0); err != nil || !bytes.Equal(got, before) {
		t.Errorf("the old content differs: %v", err)
	}
}

// An epoch whose content hosts have overwritten on a full disk is merged with those writes. That is
// not reported as damage.
func TestOvertakenEpochIsAbandoned(t *testing.T) {
	r := newOutageRig(t, tableRows(1, 1<<20))
	r.write(0, tableRows(2, 1<<19))
	r.destage()

	var overtake sync.Once
	r.store.fault = func(call string, _ bool) (err error) {
		if call != "commit" {
			return nil
		}
		overtake.Do(func() {
			r.disk.free.Store(lastFree)
			r.write(1<<18, tableRows(3, 1<<19))
			r.destage()
			err = rpc.ErrMissing // the epoch is packaged again
		})
		return err
	}

	if status, _ := r.catchUp(); status.Damage != nil || len(r.store.commits) != 2 {
		t.Errorf("%d points, damage: %v", len(r.store.commits), status.Damage)
	}
}
