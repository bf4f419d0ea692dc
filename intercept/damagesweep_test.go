package intercept

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/intercept/durable/damagetest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// TestDamageSweep damages one file of a group at a time, in every way and in several states. Reads,
// extent maps and recovery points must then have the right bytes or fail, replication must
// continue, and files that hold no host data must be repaired (G8, G9).
//
//weir:no-race
func TestDamageSweep(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)

	rng := rand.New(rand.NewPCG(seed, 1))
	var counts damagetest.Counts
	for _, state := range sweepStates {
		var w *world
		synctest.Test(t, func(t *testing.T) {
			w = newWorld(t)
			state.build(w)
		})

		cases := damageCases(t, w, rng)
		if testing.Short() {
			rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
			cases = cases[:12]
		}

		for _, c := range cases {
			t.Run(state.name+"/"+c.String(), func(t *testing.T) {
				outcome := sweepWrong
				defer func() { counts.Add(sweepOutcomes[outcome].counted) }()
				synctest.Test(t, func(t *testing.T) {
					var reason error
					outcome, reason = c.run(w.clone(t))
					if outcome >= sweepStalled || outcome != sweepRepaired && c.repairable(state.committed) {
						t.Errorf("%s: %v", sweepOutcomes[outcome].text, reason)
					}
				})
			})
		}
	}

	t.Log(&counts)
}

type sweepOutcome int

const (
	sweepWrong sweepOutcome = iota
	sweepRepaired
	sweepAccepted
	sweepBlocksLost
	sweepNeedsFile
	sweepStalled
	sweepNotOpened
)

var sweepOutcomes = [...]struct {
	text    string
	counted damagetest.Outcome
}{
	sweepWrong:      {"wrong data", damagetest.WrongData},
	sweepRepaired:   {"repaired automatically or harmless", damagetest.Automatic},
	sweepAccepted:   {"opened by a command that accepts lost blocks", damagetest.BlocksLost},
	sweepBlocksLost: {"blocks lost and reported", damagetest.BlocksLost},
	sweepNeedsFile:  {"opened once the link to an adopted image is put back", damagetest.ByCommand},
	sweepStalled:    {"replication has stalled", damagetest.Failed},
	sweepNotOpened:  {"not opened", damagetest.Failed},
}

var sweepStates = []struct {
	name      string
	committed bool // the provider has everything
	build     func(*world)
}{
	{"idle", true, func(w *world) {
		w.start()
		w.write()
		w.mustReplicate()
		w.stop(false)
	}},
	{"first sync", false, buildFirstSync},
	{"overflow", false, buildOverflow},
	{"killed", false, func(w *world) {
		w.start()
		for range 3 {
			w.write()
		}
		w.stop(true)
	}},
	{"killed while destaging", false, func(w *world) {
		w.start()
		w.write()
		w.disk.SetHook(func(op vfstest.Op) error {
			if op.Name == "sync" && kindOf(op) == rawSuffix && strings.Contains(op.Path, basePrefix) {
				return vfstest.ErrPowerLost
			}
			return nil
		})
		w.group.SetReplication(false)
		w.stop(true)
	}},
	{"revert", false, buildRevert},
	{"failback", false, buildFailback},
	{"before a move", true, func(w *world) {
		w.start()
		w.write()
		w.mustReplicate()
		w.stop(false)
		w.finally = (*world).move
	}},
}

// buildRevert kills the group in the middle of a span, which the next start must write again.
func buildRevert(w *world) {
	w.start()
	span, err := w.group.BeginSpan()
	must(w.t, err)
	w.mustReplicate()
	w.group.SetReplication(false)
	w.write()
	synctest.Wait()
	w.group.SetReplication(true)
	w.write()
	w.stop(true)

	w.resume = func(w *world) error {
		w.group.SetSpan(span)
		if err := volume(w.t, w.group, "v").WriteAt(w.want["v"][:64<<10], 0, false); err != nil {
			return err
		}
		sealed, err := w.group.SealSpan(w.t.Context())
		w.group.SetSpan(sealed)
		return err
	}
}

// move moves the volume to a new group, as the gateway does, and checks it there.
func (w *world) move() error {
	v := volume(w.t, w.group, "v")
	if err := v.CheckState(w.t.Context()); err != nil {
		return err
	}

	to, err := Create("/data/other", w.options())
	must(w.t, err)
	defer closeGroup(w.t, to)

	ctx, cancel := context.WithCancel(w.t.Context())
	var committing sync.WaitGroup
	defer committing.Wait()
	defer cancel()

	committing.Go(func() {
		for e, err := to.Next(ctx); err == nil; e, err = to.Next(ctx) {
			commit(w.t, to, e)
		}
	})

	if _, err := v.Regroup(ctx, to, RegroupOptions{Lists: new(sync.Mutex), Report: func(_, _ int64) {}}); err != nil {
		return err
	}
	return (&world{t: w.t, group: to, want: w.want}).read()
}

func buildFirstSync(w *world) {
	w.start()
	const size = 6 * 64 << 10
	w.want["imported"], w.want["adopted"] = w.random(size), w.random(size)
	putImage(w.t, w.disk.Mem, w.want["adopted"])
	_, err := w.group.CreateVolume(VolumeSpec{Name: "adopted", BlockSize: 512, Adopt: imagePath})
	must(w.t, err)
	i, err := w.group.NewImport(size)
	must(w.t, err)
	must(w.t, errors.Join(i.WriteAt(w.want["imported"][5000:], 5000), i.WriteAt(w.want["imported"][:5000], 0)))
	_, err = w.group.CreateVolume(VolumeSpec{Name: "imported", BlockSize: 512, Import: i})
	must(w.t, errors.Join(err, i.Close()))

	for range 2 {
		w.older = w.disk.IfPowerLost()
		w.write()
		must(w.t, w.commitNext())
	}

	w.stop(false)
}

func buildOverflow(w *world) {
	w.start()
	w.group.SetReplication(false)
	w.write()
	seal(w.t, w.group, "named")
	w.named = cloneContents(w.want)
	w.write()
	synctest.Wait()
	w.older = w.disk.IfPowerLost()
	w.write()
	w.stop(false)
}

// world is a group, the content that its volumes must have, and a model of the provider.
type world struct {
	t     *testing.T
	rng   *rand.Rand
	disk  *unreliableDisk
	older *vfstest.Mem // the disk at an earlier time
	group *Group

	want     contents
	named    contents // at the named point
	provider contents // at the last committed point

	acceptLoss bool
	resume     func(*world) error // finishes an operation after the first start; may be nil
	finally    func(*world) error // runs before the last stop; may be nil
}

func newWorld(t *testing.T) *world {
	return &world{
		t:        t,
		rng:      rand.New(rand.NewPCG(1, 2)),
		disk:     &unreliableDisk{Mem: vfstest.NewMem(1)},
		want:     contents{},
		provider: contents{},
	}
}

func cloneContents(c contents) contents {
	out := contents{}
	for name, p := range c {
		out[name] = bytes.Clone(p)
	}
	return out
}

// clone returns a copy of a world whose group is stopped.
func (w *world) clone(t *testing.T) *world {
	return &world{
		t:        t,
		rng:      rand.New(rand.NewPCG(3, 4)),
		disk:     &unreliableDisk{Mem: w.disk.AfterKill()},
		older:    w.older,
		want:     w.want,
		named:    w.named,
		provider: maps.Clone(w.provider),
		resume:   w.resume,
		finally:  w.finally,
	}
}

func (w *world) options() Options {
	return Options{
		FS:           w.disk,
		LogBudget:    2 * mib,
		SegmentBytes: 128 << 10,
		retry:        10 * time.Millisecond,
		foreground:   true,
		pieceMin:     128 << 10,
		pieceMax:     128 << 10,
		AcceptLoss:   w.acceptLoss,
	}
}

// worldVolumeBytes takes two pages of a leaf table.
const worldVolumeBytes = (leaf.PageEntries+40)*leaf.BlockSize + 512

// start creates the group with one volume, and commits two rounds of writes.
func (w *world) start() {
	var err error
	w.group, err = Create(scenarioDir, w.options())
	must(w.t, err)
	mustCreateVolume(w.t, w.group, "v", worldVolumeBytes)
	w.want["v"] = make([]byte, worldVolumeBytes)
	for range 2 {
		w.write()
		w.mustReplicate()
	}
	w.older = w.disk.IfPowerLost()
}

func (w *world) random(n int) []byte {
	p := make([]byte, n)
	for i := range p {
		p[i] = byte(w.rng.Uint32())
	}
	return p
}

// write seals an epoch of durable writes and discards near the start and the end of each volume.
func (w *world) write() {
	for _, v := range w.group.Volumes() {
		for i := range 8 {
			n := 512 * (1 + w.rng.IntN(20))
			off := 512 * w.rng.Int64N(200)
			if i%2 == 1 {
				off = v.Size() - off - int64(n)
			}

			p := w.random(n)
			if i >= 6 {
				clear(p)
				must(w.t, v.Trim(off, int64(n), true))
			} else {
				must(w.t, v.WriteAt(p, off, true))
			}

			copy(w.want[v.Name()][off:], p)
		}
	}

	seal(w.t, w.group, "")
}

func (w *world) stop(kill bool) {
	synctest.Wait()
	if kill {
		after := w.disk.AfterKill()
		defer func() { w.disk.Mem = after }()
	}
	if err := w.group.Close(); !kill {
		must(w.t, err)
	}
}

// open opens the group, with the provider as its source of repairs.
func (w *world) open() (err error) {
	if w.group, err = Open(scenarioDir, w.options()); err == nil {
		w.group.SetRepairSource(w.fetch)
	}
	return err
}

func (w *world) fetch(_ context.Context, _ ident.Point, id ident.VolumeID, p []byte, off int64) error {
	for _, v := range w.group.Volumes() {
		if have := w.provider[v.Name()]; v.ID() == id && off+int64(len(p)) <= int64(len(have)) {
			copy(p, have[off:])
			return nil
		}
	}
	return ErrNotFound
}

// commitNext commits the next epoch as replication does: the provider's content stands in for old
// content that is damaged, and poison for new content.
func (w *world) commitNext() error {
	e, err := w.group.Next(w.t.Context())
	if err != nil {
		return err
	}

	after, states := contents{}, make(map[ident.VolumeID]leaf.State)
	for _, v := range e.Volumes() {
		content := make([]byte, v.Size)
		copy(content, w.provider[v.Name])

		for _, x := range v.Extents {
			part, old := content[x.Off:][:x.Len], make([]byte, x.Len)
			if err = v.Old.ReadAt(old, x.Off); err == nil {
				same(w.t, fmt.Sprintf("old content of %s at %d", v.Name, x.Off), old, part)
			}
			if err == nil || isDamage(err) {
				err = v.New.(Salvager).Salvage(part, x.Off)
			}
			if err != nil {
				w.group.Requeue(e)
				return err
			}
		}

		var state leaf.State
		for i, l := range (leaf.Scheme{}).Append(nil, 0, content) {
			state = state.Replace(v.ID, uint64(i), 0, l)
		}

		after[v.Name], states[v.ID] = content, state
		if e.Name() != "" {
			w.sameOrPoison("named point of "+v.Name, v.ID, content, w.named[v.Name])
		}
	}
	defer e.Release()

	p := ident.Point{Group: w.group.ID(), Timeline: w.group.Timeline(), End: e.End()}
	if err := w.group.MarkSent(e, p); err != nil {
		return err
	}

	w.provider = after
	return w.group.Committed(e, p, states, nil)
}

// replicate commits everything and lets it be destaged. The provider must then have the content of
// all volumes.
func (w *world) replicate() error {
	end, err := w.group.Seal(w.t.Context(), "")
	for failures := 0; err == nil && (w.group.ledger.committedEnd() < end || w.group.firstSyncs.any()); {
		if err = w.commitNext(); isDamage(err) && failures < 3 {
			failures, err = failures+1, nil
		}
	}

	time.Sleep(time.Second) // long enough for the destager's retries
	if err != nil {
		return err
	}

	for name, want := range w.want {
		v := volume(w.t, w.group, name)
		lost := w.sameOrPoison("the provider's copy of "+name, v.id, w.provider[name], want)
		for _, off := range lost {
			if v.ReadAt(make([]byte, poison.SectorBytes), off) == nil {
				w.t.Fatalf("the provider has poison at %d of %s, where the gateway has data", off, name)
			}
		}
		// A cutover relies on this check.
		if err := v.CheckState(w.t.Context()); len(lost) > 0 && !errors.Is(err, poison.ErrLost) || len(lost) == 0 && err != nil {
			return fmt.Errorf("with %d lost sectors, the check of the state hash says: %v", len(lost), err)
		}
	}

	return nil
}

// sameOrPoison fails the test unless each sector of got has the content in want, or poison. It
// returns the offsets of the latter.
func (w *world) sameOrPoison(what string, id ident.VolumeID, got, want []byte) (lost []int64) {
	w.t.Helper()
	got = bytes.Clone(got)
	for off := 0; off < len(got); off += poison.SectorBytes {
		if sector := got[off:][:poison.SectorBytes]; poison.Check(id, sector, 0) != nil {
			copy(sector, want[off:])
			lost = append(lost, int64(off))
		}
	}
	same(w.t, what, got, want)
	return lost
}

func (w *world) mustReplicate() { must(w.t, w.replicate()) }

// read checks the content and the extent map of every volume, and returns the first error that they
// report.
func (w *world) read() (first error) {
	for name, want := range w.want {
		v := volume(w.t, w.group, name)
		extents, err := v.Extents(0, v.Size())
		first = cmp.Or(first, err)

		for _, x := range extents {
			if x.Kind != target.Data && !leaf.IsZero(want[x.Off:][:x.Len]) {
				w.t.Fatalf("volume %s has data in the hole %+v", name, x)
			}
		}

		if data := v.DataFrom(0, v.Size()); !leaf.IsZero(want[:data]) {
			w.t.Fatalf("volume %s has data before %d", name, data)
		}

		buf := make([]byte, 4*leaf.BlockSize)
		for off := int64(0); off < v.Size(); off += int64(len(buf)) {
			p := buf[:min(int64(len(buf)), v.Size()-off)]
			if err := v.ReadAt(p, off); err != nil {
				first = cmp.Or(first, err)
			} else if !bytes.Equal(p, want[off:][:len(p)]) {
				w.t.Fatalf("volume %s has wrong data at %d", name, off)
			}
		}
	}

	return first
}

type damageKind string

const (
	flipBit      damageKind = "flip"
	zeroPage     damageKind = "zero"
	truncateFile damageKind = "truncate"
	deleteFile   damageKind = "delete"
	olderVersion damageKind = "older"
	failReads    damageKind = "EIO"
)

// damageCase is one damage to one file.
type damageCase struct {
	file    string
	kind    damageKind
	off     int64
	running bool // it happens while the group is open
	adopted bool // the file is the link to an adopted image
}

func (c damageCase) String() string {
	return fmt.Sprintf("%s %s at %d, running %t", regexp.MustCompile(uuidPattern).ReplaceAllString(c.file, "ID"), c.kind, c.off, c.running)
}

// damageCases lists the cases for every file in the group's directory. Of a long file, it takes a
// sample of the pages that are not empty.
func damageCases(t *testing.T, w *world, rng *rand.Rand) (cases []damageCase) {
	m := w.disk.AfterKill()
	for _, name := range slices.Sorted(slices.Values(mustList(t, m))) {
		path := filepath.Join(scenarioDir, name)
		image, _ := m.LinkedTo(path)
		for _, running := range []bool{false, true} {
			cases = append(cases, damageCase{file: name, kind: deleteFile, running: running, adopted: image != ""})
			for off := int64(0); image != "" && off < 6*64<<10; off += 33 * leaf.BlockSize {
				cases = append(cases, damageCase{file: name, kind: failReads, off: off, running: running})
			}
		}

		if image != "" { // an adopted image has no checksums until the first sync has read it
			continue
		}

		cases = append(cases, damageCase{file: name, kind: olderVersion})

		var pages [][]int64 // offsets of the bytes that are not zero, by page
		for off, b := range readFile(t, m, path) {
			if b == 0 {
				continue
			}
			if n := len(pages); n == 0 || pages[n-1][0]/leaf.BlockSize != int64(off)/leaf.BlockSize {
				pages = append(pages, nil)
			}
			pages[len(pages)-1] = append(pages[len(pages)-1], int64(off))
		}

		for len(pages) > 5 {
			i := 1 + rng.IntN(len(pages)-2)
			pages = slices.Delete(pages, i, i+1)
		}

		for _, used := range pages {
			page := used[0] / leaf.BlockSize * leaf.BlockSize
			for _, running := range []bool{false, true} {
				cases = append(cases, damageCase{
					file:    name,
					kind:    flipBit,
					off:     used[rng.IntN(len(used))],
					running: running,
				})
				for _, kind := range []damageKind{zeroPage, truncateFile, failReads} {
					cases = append(cases, damageCase{file: name, kind: kind, off: page, running: running})
				}
			}
		}
	}

	return cases
}

// repairable reports whether the group must recover by itself. committed is true if the provider
// has all data.
func (c damageCase) repairable(committed bool) bool {
	switch {
	case isSegment(c.file), strings.HasPrefix(c.file, basePrefix) && strings.HasSuffix(c.file, rawSuffix):
		return committed
	case strings.HasPrefix(c.file, redoName):
		return false
	}
	return true
}

func (c damageCase) apply(w *world) {
	t, m, path := w.t, w.disk.Mem, filepath.Join(scenarioDir, c.file)
	f, err := m.Open(path)
	if errors.Is(err, fs.ErrNotExist) { // Open has removed it
		return
	}

	must(t, err)

	switch c.kind {
	case flipBit:
		if size, _ := f.Size(); c.off < size {
			err = m.Corrupt(path, c.off, 1<<(c.off%8))
		}
	case zeroPage:
		err = f.Punch(c.off, leaf.BlockSize)
	case truncateFile:
		err = f.Truncate(c.off)
	case deleteFile:
		err = m.Remove(path)
	case olderVersion:
		if old, missing := readWholeFile(w.older, path); missing == nil {
			must(t, f.Truncate(0))
			_, err = f.WriteAt(old, 0)
		}
	case failReads:
		w.disk.breakPage(path, c.off)
	}

	must(t, errors.Join(err, f.Datasync()))
}

// run damages the world, and then reads, replicates and restarts it. It fails the test if it gets
// wrong data.
func (c damageCase) run(w *world) (outcome sweepOutcome, reason error) {
	if !c.running {
		c.apply(w)
	}

	var stalled error
	for start := range 2 {
		err := w.open()
		if NeedsAcceptLoss(err) {
			w.acceptLoss, outcome = true, sweepAccepted
			err, w.acceptLoss = w.open(), false
		}

		if err != nil && c.adopted {
			must(w.t, w.disk.Link(imagePath, filepath.Join(scenarioDir, c.file)))
			outcome, err = sweepNeedsFile, w.open()
		}

		if err != nil {
			return sweepNotOpened, err
		}

		func() {
			defer func() { w.group.Close() }() // a failure is among the errors that the checks return
			if synctest.Wait(); c.running && start == 0 {
				c.apply(w)
			}
			if w.resume != nil && start == 0 {
				stalled = w.resume(w)
			}

			w.read() // some damage can be repaired only after the next commit
			stalled, reason = errors.Join(stalled, w.replicate()), w.read()
			if w.finally != nil && start == 1 {
				reason = errors.Join(reason, w.finally(w))
			}
		}()
	}

	switch {
	case stalled != nil:
		return sweepStalled, stalled
	case reason != nil && outcome != sweepAccepted:
		return sweepBlocksLost, reason
	}

	return max(outcome, sweepRepaired), reason
}

// unreliableDisk can make one page of a file unreadable until all of that page is written.
type unreliableDisk struct {
	*vfstest.Mem

	mu   sync.Mutex
	path string
	page int64 // wholeFile if the disk is offline
}

const wholeFile = -1

func (d *unreliableDisk) breakPage(path string, off int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.path, d.page = path, off
}

func (d *unreliableDisk) check(path string, off int64, n int) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if path == d.path && (d.page == wholeFile || off < d.page+leaf.BlockSize && d.page < off+int64(n)) {
		return syscall.EIO
	}
	return nil
}

func (d *unreliableDisk) wrote(path string, off int64, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if path == d.path && off <= d.page && off+int64(n) >= min(d.page+leaf.BlockSize, worldVolumeBytes) {
		d.path = ""
	}
}

func (d *unreliableDisk) Open(name string) (vfs.File, error) {
	f, err := d.Mem.Open(name)
	if err != nil {
		return nil, err
	}
	return unreliableFile{f, d, name}, nil
}

func (d *unreliableDisk) Claim(name string) (vfs.File, error) {
	f, err := d.Mem.Claim(name)
	if err != nil {
		return nil, err
	}
	return unreliableFile{f, d, name}, nil
}

// Rename and Remove end the failure, because a new file has other sectors.
func (d *unreliableDisk) Rename(from, to string) error {
	d.wrote(to, 0, 1<<30)
	return d.Mem.Rename(from, to)
}

func (d *unreliableDisk) Remove(name string) error {
	d.wrote(name, 0, 1<<30)
	return d.Mem.Remove(name)
}

func (d *unreliableDisk) OpenDirect(name string) (vfs.Reader, error) { return d.Open(name) }

type unreliableFile struct {
	vfs.File
	disk *unreliableDisk
	path string
}

func (f unreliableFile) ReadAt(p []byte, off int64) (int, error) {
	if err := f.disk.check(f.path, off, len(p)); err != nil {
		return 0, err
	}
	return f.File.ReadAt(p, off)
}

func (f unreliableFile) ReadvAt(bufs [][]byte, off int64) error {
	if err := f.disk.check(f.path, off, len(slices.Concat(bufs...))); err != nil {
		return err
	}
	return f.File.ReadvAt(bufs, off)
}

func (f unreliableFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.wrote(f.path, off, len(p))
	return f.File.WriteAt(p, off)
}

func (f unreliableFile) Punch(off, n int64) error {
	f.disk.wrote(f.path, off, int(n))
	return f.File.Punch(off, n)
}
