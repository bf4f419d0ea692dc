package vm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
)

const diskSize = 64 << 20

// oneJob keeps the number of jobs independent of the speed of the computer.
var oneJob = pace{jobTime: time.Hour, step: stepMax}

// rig runs the rounds of a real VM one at a time, and keeps the copies in memory. The tests in
// tests/system use a gateway.
type rig struct {
	protect.Target // only the methods that a Round calls are implemented
	*vmtest.VM
	t      *testing.T
	source *Source

	rounds  int
	since   string
	machine protect.Machine // as described for the latest round
	result  protect.Result  // of the latest round
	check   api.RoundCheck  // of the first disk, in the next round
	during  func()          // runs once, before the next write to a copy

	mu       sync.Mutex
	copies   map[string][]byte
	written  int64
	hashed   int64           // bytes that the latest round has compared
	stall    bool            // the next write blocks until it is cancelled
	compared map[string]bool // the disks whose hashes were requested in the latest round
}

// withBoth runs test with a started VM under plain QEMU, and with one under libvirt.
func withBoth(t *testing.T, opt vmtest.Options, test func(*testing.T, *rig)) {
	t.Run("qmp", func(t *testing.T) { test(t, newRig(t, opt)) })
	t.Run("libvirt", func(t *testing.T) {
		opt.Libvirt = virttest.Start(t)
		test(t, newRig(t, opt))
	})
}

func newRig(t *testing.T, opt vmtest.Options) *rig {
	opt.Name, opt.Size = "web", diskSize
	if opt.Formats == nil {
		opt.Formats = []string{"qcow2", "raw"}
	}

	r := &rig{t: t, VM: vmtest.New(t, opt), copies: map[string][]byte{}}
	c := Config{Owner: "0123abcd", QMP: r.QMP, Scratch: r.Scratch, ScratchLimit: ScratchLimitMin}
	if opt.Libvirt != nil {
		domains, err := Domains(t.Context(), opt.Libvirt.URI)
		r.must(err)
		c.Libvirt, c.UUID = opt.Libvirt.URI, domains[0].UUID
	}

	r.source = NewSource("web", c, durable.Files{}, t.TempDir(), slog.New(slog.DiscardHandler))
	r.source.pace = oneJob
	r.Start()
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// restartGateway replaces the source with one that has only the stored state.
func (r *rig) restartGateway() {
	r.source = NewSource("web", r.source.config, durable.Files{}, r.source.dir, slog.New(slog.DiscardHandler))
	r.source.pace = oneJob
}

// write has the guest write n bytes of one value.
func (r *rig) write(disk int, off, n int64, value byte) {
	r.t.Helper()
	_, err := r.Disk(disk).WriteAt(bytes.Repeat([]byte{value}, int(n)), off)
	r.must(err)
}

// try runs a round, and treats it as sealed if it succeeds.
func (r *rig) try() error {
	machine, err := r.source.Describe(r.t.Context())
	if err != nil {
		return err
	}
	r.machine = machine
	round := r.begin()
	if r.result, err = r.source.Copy(r.t.Context(), round); err == nil {
		r.since = round.ID
	}
	return err
}

// begin begins a round of the machine as it was last described.
func (r *rig) begin() *protect.Round {
	r.rounds++
	begun := api.Round{ID: fmt.Sprintf("%016x", r.rounds)}
	for _, d := range r.machine.Disks {
		disk := api.RoundDisk{SourceDisk: d, Since: r.since}
		if old := r.copies[d.Name]; int64(len(old)) != d.Size {
			r.copies[d.Name], disk.Since = append(old, make([]byte, d.Size-int64(len(old)))...), ""
		}
		begun.Disks = append(begun.Disks, disk)
	}

	begun.Checks, r.check = []api.RoundCheck{r.check}, api.RoundCheck{}
	r.written, r.hashed, r.compared = 0, 0, map[string]bool{}
	return protect.NewRound(r, "web", begun)
}

// round runs a round that must succeed, and must read exactly the named disks in full.
func (r *rig) round(compared ...string) {
	r.t.Helper()
	r.must(r.try())
	delete(r.compared, nvramName)
	delete(r.compared, platform.CodeName)

	for _, name := range compared {
		if !r.compared[name] {
			r.t.Errorf("round %d did not compare disk %s", r.rounds, name)
		}
	}

	if len(r.compared) != len(compared) {
		r.t.Errorf("round %d compared %v, want only %v", r.rounds, r.compared, compared)
	}
}

// fails runs a round that must fail with an error that contains text.
func (r *rig) fails(text string) {
	r.t.Helper()
	if err := r.try(); err == nil || !strings.Contains(err.Error(), text) {
		r.t.Fatalf("the round returned %v, want an error about %q", err, text)
	}
}

// checkCopies checks that the copies equal the images. QEMU must have written its metadata.
func (r *rig) checkCopies() {
	r.t.Helper()
	for i, image := range r.Images {
		path := filepath.Join(r.t.TempDir(), "copy")
		f, err := os.Create(path)
		r.must(err)

		content := r.copies[vmtest.DiskNames[i]]
		for off := 0; off < len(content); off += protect.ChunkBytes {
			if chunk := content[off : off+protect.ChunkBytes]; !bytes.Equal(chunk, zeroChunk[:]) {
				_, err = f.WriteAt(chunk, int64(off))
				r.must(err)
			}
		}

		r.must(errors.Join(f.Truncate(int64(len(content))), f.Close()))
		r.Tool("qemu-img", "compare", "--force-share", "-F", "raw", image, path)
		r.must(os.Remove(path))
	}
}

var zeroChunk [protect.ChunkBytes]byte

func (r *rig) checkNoBackup() {
	r.t.Helper()
	if left := r.BackupObjects(); len(left) > 0 {
		r.t.Errorf("left behind: %v", left)
	}
}

func (r *rig) RoundHashes(_ context.Context, at api.RoundDiskName, off, n int64) (hashes []uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !at.Check {
		r.compared[at.Disk] = true
		r.hashed += n
	}
	for end := off + n; off < end; off += protect.ChunkBytes {
		hashes = append(hashes, protect.ChunkHash(leaf.Scheme{}, 0, r.copies[at.Disk][off:min(off+protect.ChunkBytes, end)]))
	}
	return hashes, nil
}

func (r *rig) WriteRound(ctx context.Context, at api.RoundDiskName, p []byte, off int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()

	if r.stall {
		r.stall = false
		<-ctx.Done()
		return ctx.Err()
	}

	if during := r.during; during != nil {
		r.during = nil
		during()
	}

	r.written += int64(copy(r.copies[at.Disk][off:], p))
	return nil
}

func (r *rig) ZeroRound(_ context.Context, at api.RoundDiskName, off, n int64) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.copies[at.Disk][off : off+n])
	return nil
}
