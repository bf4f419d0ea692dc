package appliance

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	adminclient "github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/tests/testenv"
)

// replayFS repeats every successful change below the directory from in the directory to.
type replayFS struct {
	vfs.OS
	t        *testing.T
	from, to string
	system   atomic.Pointer[System] // if set, its status is read during each sync

	mu      sync.Mutex // keeps both directories in the same order
	created []string
}

// both runs change on name, and then on the name of its copy.
func (r *replayFS) both(name string, change func(name string) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := change(name); err != nil {
		return err
	}
	if err := change(r.copyOf(name)); err != nil {
		r.t.Errorf("the copy has missed an earlier change: %v", err)
	}
	return nil
}

// readStatus reads the status while a sync waits, as it does without limit in a pair that is on
// hold.
func (r *replayFS) readStatus(name string) {
	s := r.system.Load()
	if s == nil {
		return
	}

	read := make(chan api.Status, 1)
	go func() { read <- s.overview.Status() }()

	select {
	case <-read:
	case <-time.After(testenv.WaitLimit):
		r.t.Errorf("the status waits for the sync of %s", name)
		r.system.Store(nil)
	}
}

func (r *replayFS) SyncDir(dir string) error {
	r.readStatus(dir)
	return r.OS.SyncDir(dir)
}

func (r *replayFS) copyOf(name string) string {
	rest, inside := strings.CutPrefix(name, r.from)
	if !inside {
		r.t.Errorf("%s is outside the data directory", name)
	}
	return r.to + rest
}

func (r *replayFS) MkdirAll(dir string) error { return r.both(dir, r.OS.MkdirAll) }
func (r *replayFS) Remove(name string) error  { return r.both(name, r.OS.Remove) }

func (r *replayFS) Rename(from, to string) error {
	return r.both(from, func(name string) error {
		if name == from {
			r.created = append(r.created, to)
			return os.Rename(from, to)
		}
		return os.Rename(name, r.copyOf(to))
	})
}

func (r *replayFS) Create(name string) (vfs.File, error) {
	r.mu.Lock()
	r.created = append(r.created, name)
	r.mu.Unlock()
	return r.open(name, r.OS.Create)
}

func (r *replayFS) Lock(name string) (io.Closer, error) {
	lock, err := r.OS.Lock(name)
	if err == nil {
		err = os.WriteFile(r.copyOf(name), nil, 0o600) // Lock creates the file
	}
	return lock, err
}

func (r *replayFS) Open(name string) (vfs.File, error) { return r.open(name, r.OS.Open) }

func (r *replayFS) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	f := &replayFile{fs: r, name: name}
	err := r.both(name, func(name string) error {
		opened, err := open(name)
		if err == nil {
			f.files = append(f.files, opened)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	f.File = f.files[0]
	return f, nil
}

type replayFile struct {
	vfs.File
	fs    *replayFS
	name  string
	files []vfs.File // the original and its copy
}

func (f *replayFile) both(change func(vfs.File) error) (err error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	for _, file := range f.files {
		err = errors.Join(err, change(file))
	}
	return err
}

func (f *replayFile) WriteAt(p []byte, off int64) (int, error) {
	return len(p), f.WritevAt([][]byte{p}, off)
}

func (f *replayFile) WritevAt(bufs [][]byte, off int64) error {
	return f.both(func(f vfs.File) error { return f.WritevAt(bufs, off) })
}

func (f *replayFile) Truncate(size int64) error {
	return f.both(func(f vfs.File) error { return f.Truncate(size) })
}

func (f *replayFile) Allocate(off, n int64) error {
	return f.both(func(f vfs.File) error { return f.Allocate(off, n) })
}

func (f *replayFile) Punch(off, n int64) error {
	return f.both(func(f vfs.File) error { return f.Punch(off, n) })
}

func (f *replayFile) Datasync() error {
	f.fs.readStatus(f.name)
	return f.File.Datasync()
}

func (f *replayFile) Close() error { return f.both(vfs.File.Close) }

// mirroredFiles returns a hash of each file in dir that a pair mirrors, and a zero hash for each
// directory.
func mirroredFiles(t *testing.T, dir string) map[string][32]byte {
	found := map[string][32]byte{}
	ending(t, nil)(nil, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || daemon.IsLocal(name) {
			return err
		}
		if found[name] = [32]byte{}; d.IsDir() {
			return nil
		}
		b, err := os.ReadFile(filepath.Join(dir, name))
		found[name] = sha256.Sum256(b)
		return err
	}))

	return found
}

// pairConfig starts a provider, and returns the configuration of a gateway that could be one of a
// pair. It has the volume v.
func pairConfig(t *testing.T) config.Config {
	node, c := siteConfigs(t)
	node.KeepLast = -1
	ending(t, nil)(nil, os.Link(filepath.Join(node.Certs, "../ca/ca.key"), filepath.Join(node.Certs, "ca.key"))) // to renew certificates
	p := start(t, api.RoleProvider, node)
	t.Cleanup(func() { stop(t, p) })
	ending(t, nil)(nil, os.CopyFS(filepath.Join(c.Data, "certs"), os.DirFS(c.Certs)))
	c.Certs, c.Providers = "", []string{p.Addresses().Provider}
	c.LogBudget, c.EpochBytes = 4<<20, 1<<20
	c.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 512}}
	return c
}

func startOn(t *testing.T, c config.Config, storage Storage) *System {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := StartOn(ctx, api.RoleGateway, c, slog.New(slog.DiscardHandler), storage)
	ending(t, nil)(nil, err)
	return s
}

// The changes that a gateway makes through its file system reproduce its data directory, and
// another gateway can start from the copy. Its status waits for none of its syncs.
func TestAllChangesGoThroughTheFileSystem(t *testing.T) {
	pass, c, ctx, ok := testClock(t), pairConfig(t), t.Context(), ending(t, nil)
	c.AdminTLS, c.NBDTLS = "on", "allow"
	replay := &replayFS{t: t, from: c.Data, to: t.TempDir()}
	ok(nil, os.CopyFS(replay.to, os.DirFS(c.Data)))
	s := startOn(t, c, Storage{FS: replay, InPair: true})
	replay.system.Store(s)
	changeVolumes(t, s)
	changeGroups(t, s)
	changeAdminState(t, s)
	protectMachine(t, s)
	rule(t, s, api.Access{Sharing: true})
	host, err := login(t, s, initiator.Options{Name: hostOne})
	ok(nil, err)
	reserve(t, host)
	before := mirroredFiles(t, filepath.Join(c.Data, "certs"))["node.crt"]
	pass(400)

	testenv.Until(t, "the certificate is renewed", func() bool {
		b, _ := os.ReadFile(filepath.Join(c.Data, "certs", "node.crt"))
		return sha256.Sum256(b) != before
	})

	replay.system.Store(nil)
	stop(t, s)

	original, copied := mirroredFiles(t, replay.from), mirroredFiles(t, replay.to)
	for name, sum := range original {
		if other, there := copied[name]; !there || other != sum {
			t.Errorf("%s was changed without the file system", name)
		}
		delete(copied, name)
	}

	for name := range copied {
		t.Errorf("%s was removed without the file system", name)
	}

	created := strings.Join(replay.created, "\n")
	for _, part := range strings.Fields(`gateway.json group-records/ .restoring/ revert-patch- revert.json migration.json protection.json
		machine.json clones/ access/rules.json access/key reservations/ certs/node.crt /members web/web.crt nbd-tls/ca.key admin/audit/
		admin/jobs/ admin/users.json admin/alerts.json`) {
		if !strings.Contains(created, part) {
			t.Errorf("the test has not written %s", part)
		}
	}

	c.Data = replay.to
	s = startOn(t, c, Storage{InPair: true})
	defer stop(t, s)

	for export, want := range map[string]byte{"v": 1, "v@c": 3, "imported": 4} {
		hasBlock(t, s, export, want)
	}

	put(t, s, "imported", blockOf(5), 0)
	ok(s.verifier.Wait(ctx, "imported", quiet))
}

// changeVolumes leaves the volume v with a block of ones, its clone c with threes, and the volume
// imported with fours.
func changeVolumes(t *testing.T, s *System) {
	ctx, ok := t.Context(), ending(t, nil)
	put(t, s, "v", blockOf(1), 0)
	ok(s.points.CreateSnapshot(ctx, api.DefaultGroup, "one"))

	for range 6 { // more than the log holds
		put(t, s, "v", bytes.Repeat(blockOf(2), 256), 0)
	}

	ok(s.reverts.Revert(ctx, api.DefaultGroup, api.RevertRequest{Point: "one"}, quiet))

	for _, name := range []string{"c", "deleted"} {
		ok(s.clones.CreateClone(ctx, api.CloneCreate{
			Group:    api.DefaultGroup,
			Point:    "one",
			Name:     name,
			Writable: true,
		}))
		put(t, s, "v@"+name, blockOf(3), 0)
	}

	ok(nil, s.clones.DeleteClone(ctx, "deleted", true))
	image := filepath.Join(t.TempDir(), "image")
	ok(nil, os.WriteFile(image, bytes.Repeat(blockOf(4), 64), 0o600))
	ok(s.volumes.ImportVolume(ctx, "imported", api.VolumeImport{Source: image, Format: "raw"}, quiet))
	ok(s.verifier.Wait(ctx, "imported", quiet))
	ok(s.volumes.ResizeVolume(ctx, "imported", 1<<20))
	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "deleted", Size: 1 << 20}))
	ok(nil, s.volumes.DeleteVolume(ctx, "deleted", true))
	ok(s.machines.SetMachine(ctx, api.DefaultGroup, sweepDefinition(1)))
}

// changeGroups moves the volume imported to a new group and restores that group. It also migrates
// one group and deletes another.
func changeGroups(t *testing.T, s *System) {
	ctx, ok := t.Context(), ending(t, nil)
	for _, name := range []string{"shop", "empty", "leaving"} {
		ok(s.gateway.CreateGroup(ctx, api.GroupCreate{Name: name}))
	}

	ok(s.regrouper.RegroupVolume(ctx, "imported", api.VolumeMove{Group: "shop"}, quiet))
	ok(s.verifier.Wait(ctx, "imported", quiet))
	ok(s.gateway.DecideGroup(ctx, "shop", api.GroupAct{Act: api.ActRestore, From: "g1/shop"}))
	awaitDecided(t, s, "shop")
	ok(nil, s.gateway.DeleteGroup(ctx, "empty"))
	ok(s.volumes.CreateVolume(ctx, api.VolumeCreate{Name: "w", Group: "leaving", Size: 1 << 20}))
	ok(s.standbyDisks.AddDisk(ctx, api.DiskAdd{Volume: "w", Kind: "raw", Place: filepath.Join(t.TempDir(), "w.img")}))
	ok(s.verifier.Wait(ctx, "w", quiet))
	ok(s.migrations.StartMigration(ctx, "leaving", api.MigrationStart{}))
}

// changeAdminState makes the requests that only the admin port records.
func changeAdminState(t *testing.T, s *System) {
	ctx, ok := t.Context(), ending(t, nil)
	a, err := adminclient.New(adminclient.Options{Data: s.proc.Config.Data})
	ok(nil, err)
	defer a.Close()
	ok(a.CreateToken(ctx, api.TokenCreate{Name: "monitor", Role: "viewer"}))
	job, err := a.Background(ctx, "verify", "", nil)
	ok(nil, err)
	ok(a.WaitJob(ctx, job.ID, func(api.Job) {}))
	ok(s.alerting.SilenceAlerts(ctx, api.SilenceCreate{Rule: api.RuleLag, ForSeconds: 60}, "test"))
}

func protectMachine(t *testing.T, s *System) {
	ctx, ok := t.Context(), ending(t, nil)
	ok(s.protections.StartProtection(ctx, "vm", api.ProtectionStart{ProtectionSettings: api.ProtectionSettings{Kind: api.SourceOther}}))

	r, err := s.protections.BeginRound(ctx, "vm", api.RoundBegin{
		Identity: "vm",
		Disks: []api.SourceDisk{{
			Name:      "vda",
			Size:      4096,
			BlockSize: 512,
		}},
	})
	ok(nil, err)
	ok(nil, s.protections.WriteRound(ctx, api.RoundDiskName{Machine: "vm", Round: r.ID, Disk: "vda"}, blockOf(6), 0))
	ok(s.protections.SealRound(ctx, "vm", r.ID, api.RoundSeal{}))
}
