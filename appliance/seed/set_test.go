package seed

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/transfer/importer"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/replicate/blockref"
	"github.com/weirstor/weir/tests/testenv"
)

type rig struct {
	*Set
	t   *testing.T
	now time.Time

	scheme leaf.Scheme // of the queries
}

func newRig(t *testing.T) *rig {
	r := &rig{t: t, now: time.Now()}
	r.Set = NewSet(Options{
		Dir:    t.TempDir(),
		Shared: true,
		Now:    func() time.Time { return r.now },
		Event:  func(_, _, text string) { t.Log(text) },
	})
	t.Cleanup(func() { r.must(r.Close()) })
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) restart() {
	r.must(r.Close())
	r.Set = NewSet(r.opt)
	r.Load()
}

func random(seed byte, blocks int) []byte {
	b := make([]byte, blocks*blockSize)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func zipped(content []byte) []byte {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write(content)
	w.Close()
	return b.Bytes()
}

func (r *rig) file(content []byte, off int64) string {
	f, err := os.Create(filepath.Join(r.t.TempDir(), "disk.raw"))
	r.must(err)
	_, err = f.WriteAt(content, off)
	r.must(errors.Join(err, f.Close()))
	return f.Name()
}

func (r *rig) add(source string) api.Seed {
	r.t.Helper()
	added, err := r.Add(r.t.Context(), api.SeedAdd{Source: source}, func(api.Progress) {})
	r.must(err)
	return added
}

func volume(n byte) ident.VolumeID { return ident.VolumeID{UUID: ident.UUID{n}} }

// copied returns how many blocks of content the gateway gw gets from the seeds. It fails the test
// if one is wrong.
func (r *rig) copied(v byte, content []byte, off int64) (n int) {
	r.t.Helper()
	q := blockref.SeedQuery{Gateway: "gw", Volume: volume(v), Scheme: r.scheme}
	q.Leaves = r.scheme.Append(nil, off/blockSize, content)
	for i := range q.Leaves {
		q.Blocks = append(q.Blocks, uint64(off/blockSize)+uint64(i))
	}

	id, hits := r.Find(r.t.Context(), q)
	for _, i := range hits {
		p := make([]byte, blockSize)
		if r.Read(r.t.Context(), "gw", id, q.Blocks[i], p) != nil {
			continue
		}
		if n++; !bytes.Equal(p, content[i*blockSize:][:blockSize]) {
			r.t.Fatalf("block %d is wrong", i)
		}
	}

	return n
}

func (r *rig) wantSeeds(ids ...string) {
	r.t.Helper()
	entries, _ := os.ReadDir(r.opt.Dir)
	if list := r.List(); len(entries) != len(ids) || !slices.EqualFunc(list, ids, func(s api.Seed, id string) bool { return s.ID == id }) {
		r.t.Fatalf("seeds %+v in %d directories, want %v", list, len(entries), ids)
	}
}

func TestFormats(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-nbd")
	r, content := newRig(t), random(1, 40)
	raw := r.file(content, 0)
	r.must(exec.Command("qemu-img", "convert", "-O", "qcow2", raw, raw+".qcow2").Run())
	qcow2, err := os.ReadFile(raw + ".qcow2")
	r.must(err)

	for i, source := range []string{raw, raw + ".qcow2", r.file(zipped(content), 0), r.file(zipped(qcow2), 0)} {
		added := r.add(source)
		r.restart()
		if n := r.copied(1, content, 0); n != 40 || added.Unpacked != (i >= 2) || added.DataBytes != int64(len(content)) {
			t.Errorf("%d blocks from %+v", n, added)
		}
		r.must(r.Delete(added.ID))
		r.wantSeeds()
	}
}

func TestEveryUnchangedBlockIsFoundAtTwoTerabytes(t *testing.T) {
	const off = 2<<40 - 7*blockSize
	r, content := newRig(t), random(1, 40)
	r.add(r.file(content, off))
	for i := 0; i < len(content); i += 2 * blockSize {
		content[i]++
	}
	if n := r.copied(1, content, off); n != 20 {
		t.Errorf("%d blocks were found", n)
	}
}

func TestRefusedAndRepeatedAdds(t *testing.T) {
	r, content := newRig(t), random(1, 8)
	r.opt.Encrypted = true

	for text, source := range map[string]string{
		"only zeroes":     r.file(make([]byte, blockSize), 0),
		"no such file":    r.opt.Dir + "/missing",
		"unpack it first": r.file(zipped(content), 0),
		"neither a file":  t.TempDir(),
	} {
		if _, err := r.Add(t.Context(), api.SeedAdd{Source: source}, func(api.Progress) {}); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("got %v, want %q", err, text)
		}
	}

	source := r.file(content, 0)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	if _, err := r.Add(ctx, api.SeedAdd{Source: source}, func(api.Progress) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted call has returned %v", err)
	}

	r.wantSeeds()
	first := r.add(source)
	r.add(source)
	r.wantSeeds(first.ID)
	r.must(os.WriteFile(source, random(2, 9), 0o600))

	if r.copied(1, content, 0) != 0 || !strings.Contains(r.List()[0].Problem, "has changed") {
		t.Errorf("the change is not reported: %+v", r.List())
	}
	if r.wantSeeds(r.add(source).ID); r.copied(1, random(2, 9), 0) != 9 {
		t.Error("the changed image was not read again")
	}
}

func TestSeedServesOnlyItsGateway(t *testing.T) {
	for _, c := range []struct {
		gateway        string
		shared, serves bool
	}{{"", true, true}, {"", false, false}, {"gw", false, true}, {"other", true, false}} {
		r, content := newRig(t), random(1, 1)
		r.opt.Shared = c.shared
		_, err := r.Add(t.Context(), api.SeedAdd{Source: r.file(content, 0), Gateway: c.gateway}, func(api.Progress) {})
		r.must(err)

		_, hits := r.Find(t.Context(), blockref.SeedQuery{
			Gateway: "gw",
			Blocks:  []uint64{0},
			Leaves:  []leaf.Leaf{leaf.Key{}.Of(content)},
		})

		if err := r.Read(t.Context(), "gw", 1, 0, content); (err == nil) != c.serves || (len(hits) > 0) != c.serves {
			t.Errorf("%+v: hits %v, error %v", c, hits, err)
		}
	}
}

func TestMachinesFromOneTemplateKeepTheirOwnSeeds(t *testing.T) {
	r, a, b := newRig(t), append(random(1, 36), random(2, 4)...), append(random(1, 36), random(3, 4)...)
	r.add(r.file(a, 0))
	r.add(r.file(b, 0))

	closest, err := r.Closest(t.Context(), volume(2), int64(len(b)), func(blocks []int64) (leaves []leaf.Leaf, _ error) {
		for _, block := range blocks {
			leaves = append(leaves, leaf.Key{}.Of(b[block*blockSize:][:blockSize]))
		}
		return leaves, nil
	})
	r.must(err)

	got := make([]byte, len(b)+blockSize)
	if r.must(closest.ReadAt(got, 0)); !bytes.HasPrefix(got, b) {
		t.Error("a restore would use the other machine's seed")
	}

	r.copied(2, b, 0)
	r.copied(3, a[:4*blockSize], 0)
	r.must(r.Sweep([]Volume{{ID: volume(2), Partial: true}, {ID: volume(3)}}))
	r.restart()
	r.wantSeeds("1", "2")

	for range 2 {
		r.must(r.Sweep([]Volume{{ID: volume(2)}}))
		r.wantSeeds("1")
	}

	r.now = r.now.Add(lifetime + time.Hour)
	r.must(r.Sweep(nil))
	r.wantSeeds()
}

// No damage to a file yields a wrong block, or keeps the image from being added again.
func TestSeedDamageSweep(t *testing.T) {
	content := random(1, 8)
	for _, name := range []string{leavesFile, unpackedFile, recordFile} {
		for _, damage := range []func([]byte) []byte{
			func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
			func(b []byte) []byte { return make([]byte, len(b)) },
			func(b []byte) []byte { return b[:len(b)/2] },
			nil,
		} {
			r := newRig(t)
			source := r.file(zipped(content), 0)
			path := filepath.Join(r.opt.Dir, r.add(source).ID, name)
			b, err := os.ReadFile(path)
			if r.must(errors.Join(err, os.Remove(path))); damage != nil {
				r.must(os.WriteFile(path, damage(b), 0o600))
			}

			r.restart()
			r.copied(1, content, 0)
			for _, s := range r.List() {
				r.must(r.Delete(s.ID))
			}

			if r.wantSeeds(r.add(source).ID); r.copied(1, content, 0) != 8 {
				t.Errorf("the seed does not work after damage to %s", name)
			}
		}
	}
}

func TestStoredSeedIsRead(t *testing.T) {
	r := newRig(t)
	r.must(os.CopyFS(r.opt.Dir, os.DirFS("testdata/0.5.0")))
	r.restart()
	if n := r.copied(1, bytes.Repeat([]byte("carried\n"), blockSize/8), 0); n != 1 || r.List()[0].Gateway != "gw" {
		t.Errorf("%d blocks from %+v", n, r.List())
	}
}

// hangingDisk answers no read until it is closed as a channel.
type hangingDisk chan struct{}

func (hangingDisk) Size() int64                                     { return blockSize }
func (hangingDisk) Close() error                                    { return nil }
func (hangingDisk) Extents(int64, int64) ([]importer.Extent, error) { return nil, nil }
func (d hangingDisk) ReadAt([]byte, int64) error                    { <-d; return nil }

func TestHangingDiskBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, opens := make(hangingDisk), 0
		m := &image{report: func(error) {}, open: func(context.Context) (importer.Source, error) { opens++; return disk, nil }}
		defer m.close()

		read := func() error {
			return m.readAt(t.Context(), make([]byte, blockSize), 0, func([]byte) error { return nil })
		}

		for range 2 {
			if err := read(); !errors.Is(err, errStuck) || opens != 1 {
				t.Errorf("%v after %d opens", err, opens)
			}
			time.Sleep(retryAfter)
		}

		close(disk)
		synctest.Wait()
		if err := errors.Join(read(), m.problem()); err != nil {
			t.Errorf("the disk is back, but: %v", err)
		}
	})
}

// A keyed query finds the blocks of the closest seed, but not a block whose unkeyed leaf collides.
func TestKeyedQuery(t *testing.T) {
	r, key := newRig(t), leaf.NewKey()
	inSeed, inVolume := leaftest.Colliding(t)
	template, own, hole := random(1, 100), random(2, 300), make([]byte, 5*blockSize)
	r.add(r.file(slices.Concat(inSeed, template, hole, random(3, 300)), 0))
	closest := r.add(r.file(slices.Concat(inSeed, template, hole, own), 0))

	for _, r.scheme = range []leaf.Scheme{key.Scheme(), key.Below(50)} {
		if n := r.copied(1, slices.Concat(inVolume, template, hole, own, random(4, 10)), 0); n != 400 {
			t.Errorf("with %v, %d blocks came from a seed", r.scheme, n)
		}
	}
	if n := r.copied(2, random(5, 400), 0); n != 0 {
		t.Errorf("%d blocks of another volume came from a seed", n)
	}

	r.must(r.Sweep([]Volume{{ID: volume(1)}}))
	if left := r.List(); len(left) != 1 || left[0].ID == closest.ID {
		t.Errorf("after the first copy, the seeds are %+v", left)
	}
}
