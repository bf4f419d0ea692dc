package protectservice

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/gateway/group/disks"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
)

var errRefused = errors.New("refused by the test")

// fakeSystem implements system and volumeNames.
type fakeSystem struct {
	refusing  sync.Map // by the name of a method: it fails, or returns true
	reserved  sync.Map
	added     atomic.Int64 // standby disks
	used      atomic.Int64 // bytes of 300 MiB
	committed sync.Map     // the content of each volume at the provider, by name
	crossed   atomic.Int64
}

func (s *fakeSystem) result(method string) error {
	if _, ok := s.refusing.Load(method); ok {
		return errRefused
	}
	return nil
}

func (s *fakeSystem) Now() time.Time                            { return time.Now() }
func (s *fakeSystem) Event(_, _, _ string)                      {}
func (s *fakeSystem) LagLimit() time.Duration                   { return 5 * time.Minute }
func (s *fakeSystem) CheckWritable() error                      { return s.result("CheckWritable") }
func (s *fakeSystem) CutoverRunning() bool                      { return s.result("CutoverRunning") != nil }
func (s *fakeSystem) Unreserve(v ident.UUID)                    { s.reserved.Delete(v) }
func (s *fakeSystem) RecordVolumes()                            {}
func (s *fakeSystem) SetMachine(api.MachineDefinition) error    { return s.result("SetMachine") }
func (s *fakeSystem) SetProtector(group.Protector)              {}
func (s *fakeSystem) SetRoundInterval(time.Duration)            {}
func (s *fakeSystem) CheckReplicating() error                   { return s.result("CheckReplicating") }
func (s *fakeSystem) CheckFirstSync(...*intercept.Volume) error { return s.result("CheckFirstSync") }
func (s *fakeSystem) HasDiverged() bool                         { return s.Promoted() }
func (s *fakeSystem) Promoted() bool                            { return s.result("Promoted") != nil }
func (s *fakeSystem) RemainingHead() *replicate.Head            { return nil }
func (s *fakeSystem) Turn() api.Turn                            { return "" }
func (s *fakeSystem) Crossed() (int64, float64)                 { return s.crossed.Load(), 100 }
func (s *fakeSystem) HeadSealed() time.Time                     { return time.Time{} }
func (s *fakeSystem) StandbyDisks() ([]api.Disk, bool)          { return nil, true }
func (s *fakeSystem) BeginChange() func()                       { return func() {} }
func (s *fakeSystem) CheckDiskNameFree(string, string) error    { return s.result("CheckNameFree") }

func (s *fakeSystem) WantsStandbyDisk(*intercept.Volume) bool     { return true }
func (s *fakeSystem) ReplicationOff() bool                        { return false }
func (s *fakeSystem) Predecessors(*intercept.Volume) []ident.UUID { return nil }

func (s *fakeSystem) BeginWithoutCopy() (func(), error) {
	return func() {}, s.result("BeginWithoutCopy")
}

func (s *fakeSystem) InheritAccess(context.Context, ident.UUID, string) error { return nil }

func (s *fakeSystem) CommittedVolume(_ context.Context, v *intercept.Volume) (*blocksync.Source, error) {
	stored, ok := s.committed.Load(v.Name())
	if !ok {
		return nil, errNeverSealed
	}
	source, err := sourceOf(stored.([]byte))
	return source, errors.Join(err, s.result("CommittedVolume"))
}

func sourceOf(content []byte) (*blocksync.Source, error) {
	provider := new(pointtest.Provider)
	info := provider.Commit(map[string][]byte{"v": content})
	return blocksync.NewSource(provider, info.Point, info.Volumes[0], nil)
}

// The first read creates the channels of the shared compressors, which must not belong to one
// test's synctest bubble.
func init() {
	block := make([]byte, 512)
	source, err := sourceOf(block)
	if err != nil || source.ReadAt(context.Background(), block, 0) != nil {
		panic("a point in memory cannot be read")
	}
}

func (s *fakeSystem) CheckStandbyPlace(context.Context, *intercept.Volume, string, string) error {
	if s.result("CheckStandbyPlace") != nil {
		return disks.ErrRefused
	}
	return nil
}

func (s *fakeSystem) AddStandbyDisk(context.Context, *intercept.Volume, config.Disk) (bool, error) {
	if s.result("AddStandbyDisk") != nil {
		return false, disks.ErrRefused
	}
	s.added.Add(1)
	return true, nil
}

func (s *fakeSystem) Space() reserve.Space {
	return reserve.Space{Path: "/data", Size: 300 << 20, Free: 300<<20 - s.used.Load()}
}

func (s *fakeSystem) BeginStart(ctx context.Context) (context.Context, func(), error) {
	return ctx, func() {}, s.result("BeginStart")
}

func (s *fakeSystem) Reserve(_ context.Context, v ident.UUID) error {
	s.reserved.Store(v, true)
	return s.result("Reserve")
}

const (
	chunk     = protect.ChunkBytes
	diskBytes = 16 * chunk
	pathDir   = "/web"
)

// rig is the machine "web" on a real write path, without a daemon. Its tests run in a synctest
// bubble, so waiting takes no time.
type rig struct {
	*machine
	t    *testing.T
	fake *fakeSystem
	fs   *vfstest.Mem
	dir  string

	schemes map[ident.VolumeID]leaf.Scheme // of the next commits
}

// newRig returns a rig whose group is not protected yet.
func newRig(t *testing.T) *rig {
	r := &rig{t: t, fs: vfstest.NewMem(1), dir: t.TempDir()}
	r.must(r.open(intercept.Create))
	t.Cleanup(r.close)
	return r
}

// protected returns a rig with a sealed round of the disks a and b.
func protected(t *testing.T) *rig {
	r := newRig(t)
	r.must(r.protect(false))
	r.sealed(r.written("a", 1), api.RoundSeal{})
	return r
}

func (r *rig) open(open func(string, intercept.Options) (*intercept.Group, error)) error {
	path, err := open(pathDir, intercept.Options{FS: r.fs, LogBudget: 8 << 20, SegmentBytes: 256 << 10})
	r.must(err)
	r.fake = new(fakeSystem)
	r.machine = newMachine("web", path, home{dir: r.dir, reportRepair: func(string) {}}, r.fake, slog.New(slog.DiscardHandler))
	defer r.startWorkers()
	return r.resume()
}

func (r *rig) close() { _, _ = r.Stop(), r.path.Close() } // some tests make the write path fail

func (r *rig) restart() {
	r.close()
	r.must(r.open(intercept.Open))
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) fails(want, err error) {
	r.t.Helper()
	if !errors.Is(err, want) {
		r.t.Fatalf("the error is %v, want %v", err, want)
	}
}

func (r *rig) expect(ok bool, problem string) {
	r.t.Helper()
	if !ok {
		r.t.Fatal(problem)
	}
}

func errorOf[T any](_ T, err error) error { return err }

func (r *rig) refuse(method string) { r.fake.refusing.Store(method, true) }

func (r *rig) protect(reuse bool) error {
	return r.start(r.t.Context(), r.fake, api.ProtectionStart{
		ProtectionSettings: api.ProtectionSettings{Kind: api.SourceVM, Every: 30},
		Reuse:              reuse,
		CompareEvery:       600,
	})
}

func disksNamed(names ...string) (list []api.SourceDisk) {
	for _, name := range names {
		list = append(list, api.SourceDisk{Name: name, Size: diskBytes, BlockSize: 512})
	}
	return list
}

func (r *rig) beginWith(disks []api.SourceDisk) (api.Round, error) {
	return r.begin(r.t.Context(), r.fake, api.RoundBegin{Identity: "first", Disks: disks})
}

func (r *rig) tryRound(names ...string) error { return errorOf(r.beginWith(disksNamed(names...))) }

func (r *rig) begun() api.Round {
	r.t.Helper()
	round, err := r.beginWith(disksNamed("a", "b"))
	r.must(err)
	return round
}

func diskIn(round api.Round, disk string) api.RoundDiskName {
	return api.RoundDiskName{Round: round.ID, Disk: disk, Keyed: true}
}

func filled(b byte, n int) []byte { return bytes.Repeat([]byte{b}, n) }

// written begins a round, and fills the first chunk of a disk.
func (r *rig) written(disk string, b byte) api.Round {
	r.t.Helper()
	round := r.begun()
	r.must(r.write(diskIn(round, disk), filled(b, chunk), 0))
	return round
}

func (r *rig) trySeal(round api.Round) error { return errorOf(r.seal(round.ID, api.RoundSeal{})) }

func (r *rig) sealed(round api.Round, in api.RoundSeal) api.SealedRound {
	r.t.Helper()
	out, err := r.seal(round.ID, in)
	r.must(err)
	return out
}

func (r *rig) volume(disk string) *intercept.Volume {
	return group.VolumeIn(r.path, r.volumeName(disk))
}

func (r *rig) content(disk string) []byte {
	r.t.Helper()
	p := make([]byte, r.volume(disk).Size())
	r.must(r.volume(disk).ReadAt(p, 0))
	return p
}

// commit ends the epoch, commits everything that the write path hands out, and returns the
// committed end.
func (r *rig) commit() uint64 {
	r.t.Helper()
	r.must(errorOf(r.path.Seal(r.t.Context(), "")))
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
	defer cancel()

	for {
		e, err := r.path.Next(ctx)
		if err != nil {
			r.fails(context.DeadlineExceeded, err)
			return uint64(r.path.Ledger().Committed.End)
		}
		p := ident.Point{Group: r.path.ID(), Timeline: r.path.Timeline(), End: e.End()}
		err = errors.Join(r.path.MarkSent(e, p), r.path.Committed(e, p, nil, r.schemes))
		e.Release()
		r.must(err)
	}
}

// damage flips a bit in the first run of the byte b in each file of the write path.
func (r *rig) damage(b byte) {
	names, err := r.fs.List(pathDir)
	r.must(err)

	for _, name := range names {
		name = filepath.Join(pathDir, name)
		f, err := r.fs.Open(name)
		r.must(err)
		p := make([]byte, diskBytes)
		_, _ = f.ReadAt(p, 0) // most files are shorter
		r.must(f.Close())
		if at := bytes.Index(p, filled(b, 512)); at >= 0 {
			r.must(r.fs.Corrupt(name, int64(at+100), 1))
		}
	}
}
