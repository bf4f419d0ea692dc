package disk

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// realDisk is a raw file that tracks a history, on a node that keeps its records across restarts.
type realDisk struct {
	*Disk
	t     *testing.T
	h     *history
	spec  Spec
	notes string // the node's record directory
}

func newRealDisk(t *testing.T, policy Policy) *realDisk {
	t.Helper()
	h := newHistory(15)
	r := &realDisk{
		t:     t,
		h:     h,
		notes: t.TempDir(),
		spec: Spec{
			ID:     ident.UUID{5},
			Group:  h.group,
			Volume: h.volume,
			Kind:   Raw,
			Place:  filepath.Join(t.TempDir(), "disk"),
			Policy: policy,
		},
	}

	r.start()
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// start opens the disk as a new process does.
func (r *realDisk) start() {
	r.t.Helper()
	d, err := New(r.spec, Options{Dir: r.notes})
	if err != nil {
		r.t.Fatal(err)
	}
	r.Disk = d
}

func (r *realDisk) restart() {
	r.t.Helper()
	if err := r.Close(); err != nil {
		r.t.Fatal(err)
	}
	r.start()
}

// shows updates the disk, and checks that both its status and its content match m.
func (r *realDisk) shows(m *moment) {
	r.t.Helper()
	if err := r.Follow(r.t.Context(), r.h); err != nil {
		r.t.Fatal(err)
	}
	got, err := os.ReadFile(r.spec.Place)
	if s := r.Status(); err != nil || !bytes.Equal(got, m.content) || s.State != Clean || s.Point != m.point {
		r.t.Fatalf("not point %d: %v, %+v", m.number, err, s)
	}
}

// scribble writes a block of the file, bypassing the Disk.
func (r *realDisk) scribble(block int64) {
	r.t.Helper()
	f, err := os.OpenFile(r.spec.Place, os.O_RDWR, 0)
	if err == nil {
		_, err = f.WriteAt(bytes.Repeat([]byte("guest"), leaf.BlockSize)[:leaf.BlockSize], block*leaf.BlockSize)
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		r.t.Fatal(err)
	}
}

// A disk's file is missing, as when its file system is not mounted after a restart. No replacement
// is created, even if the sidecar is missing too, and the disk resumes when the file is back.
func TestFileIsGone(t *testing.T) {
	for _, restart := range []bool{false, true} {
		r := newRealDisk(t, Refuse)
		r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))

		for _, name := range []string{"", ".weir"} {
			if err := os.Rename(r.spec.Place+name, r.spec.Place+".away"+name); err != nil {
				t.Fatal(err)
			}
		}

		if restart {
			r.restart()
		} else if !r.CheckFile() || r.Status().State == Clean {
			t.Error("a disk without a file is called clean")
		}

		m := r.h.add(bytes.Repeat([]byte{2}, 64<<10))
		if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrNoFile) || r.Status().State != Failed {
			t.Errorf("follows without its file: %v, %+v", err, r.Status())
		}
		if _, err := os.Stat(r.spec.Place); err == nil {
			t.Error("another file was made")
		}

		for _, name := range []string{"", ".weir"} {
			if err := os.Rename(r.spec.Place+".away"+name, r.spec.Place+name); err != nil {
				t.Fatal(err)
			}
		}

		r.shows(m)
	}
}

// A disk's file and sidecar are replaced by older copies, from a backup or a mount. The disk is not
// reported clean until it is back at the newest point, even though that point has not changed.
func TestFilePutBack(t *testing.T) {
	r := newRealDisk(t, Refuse)
	r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))

	for _, name := range []string{"", ".weir"} {
		b, err := os.ReadFile(r.spec.Place + name)
		if err == nil {
			err = os.WriteFile(r.spec.Place+".old"+name, b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	m := r.h.add(bytes.Repeat([]byte{2}, 64<<10))
	r.shows(m)

	for _, name := range []string{"", ".weir"} {
		if err := os.Rename(r.spec.Place+".old"+name, r.spec.Place+name); err != nil {
			t.Fatal(err)
		}
	}

	if !r.CheckFile() || r.Status().State == Clean {
		t.Errorf("a disk whose file was exchanged is called clean: %+v", r.Status())
	}

	r.shows(m)
}

// slowVolume calls meanwhile while a disk asks for the newest point.
type slowVolume struct {
	Volume
	meanwhile func()
}

func (v slowVolume) Newest(needs ...uint64) (Content, error) {
	v.meanwhile()
	return v.Volume.Newest(needs...)
}

// A foreign write is detected during an update of the disk, and finishing the update does not mark
// the disk clean.
func TestLookBesideWork(t *testing.T) {
	r := newRealDisk(t, Refuse)
	r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))

	err := r.Follow(t.Context(), slowVolume{r.h, func() {
		r.scribble(7)
		if !r.CheckFile() {
			t.Error("a write beside the disk's work is not noticed")
		}
	}})
	if s := r.Status(); err != nil || s.State == Clean || !s.Doubted {
		t.Errorf("after that work: %+v, %v; want a disk in doubt", s, err)
	}
	if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrConflict) {
		t.Errorf("the next time: %v, want a conflict", err)
	}
}

// awayVolume cannot be read.
type awayVolume struct{ Volume }

var errAway = errors.New("the store is away")

func (awayVolume) Newest(...uint64) (Content, error) { return nil, errAway }
func (awayVolume) At(ident.Point) (Content, error)   { return nil, errAway }

// Any call that detects a foreign write records it in the status, even if the call then fails.
func TestDoubtIsTold(t *testing.T) {
	for name, call := range map[string]func(*realDisk) error{
		"follow": func(r *realDisk) error { return r.Follow(t.Context(), awayVolume{}) },
		"verify": func(r *realDisk) error { _, err := r.Verify(t.Context(), awayVolume{}); return err },
		"repair": func(r *realDisk) error { _, err := r.Repair(t.Context(), awayVolume{}); return err },
		"open":   func(r *realDisk) error { r.restart(); return r.Open(t.Context()) },
	} {
		r := newRealDisk(t, Refuse)
		r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))
		r.scribble(7)

		if err := call(r); err != nil && !errors.Is(err, errAway) {
			t.Fatal(err)
		}
		if s := r.Status(); s.State == Clean || !s.Doubted {
			t.Errorf("%s: %+v, want a disk in doubt", name, s)
		}
		if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrConflict) {
			t.Errorf("after %s: %v, want a conflict", name, err)
		}
	}
}

// pointless is a volume that is missing from its group's newest point.
type pointless struct{ Volume }

func (pointless) Newest(...uint64) (Content, error) { return nil, nil }

// An intact disk is compared and marked clean again, even if there is no point to update it to.
func TestDoubtEndsWithoutANewPoint(t *testing.T) {
	r := newRealDisk(t, Refuse)
	r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))
	r.restart()
	if err := errors.Join(os.Chtimes(r.spec.Place, time.Time{}, time.Unix(1, 0)), r.Follow(t.Context(), pointless{r.h})); err != nil {
		t.Fatal(err)
	}
	if s := r.Status(); s.State != Clean || s.Doubted {
		t.Errorf("%+v, want a clean disk", s)
	}
}

// An export has no stamp, so a mismatch that Verify found must be remembered when it is reopened.
func TestDoubtOutlastsAConnection(t *testing.T) {
	h := newHistory(1)
	h.add(h.filled(4))
	r := newRig(t, h, newPlatter(), vfs.NewMem(), Refuse)
	defer r.close()

	r.follow()
	r.p.content[0]++
	if rep, err := r.Verify(t.Context(), h); err != nil || rep.Differing != 1 {
		t.Fatalf("%+v, %v", rep, err)
	}
	if err := r.disconnect(); err != nil {
		t.Fatal(err)
	}

	_ = r.refuses(ErrConflict)
}

// A foreign write in a range that the volume does not change is detected at once, and after a
// restart.
func TestForeignWrite(t *testing.T) {
	for _, restart := range []bool{false, true} {
		for _, policy := range []Policy{Refuse, Resync} {
			r := newRealDisk(t, policy)
			m := r.h.add(bytes.Repeat([]byte{1}, 64<<10))
			r.shows(m)

			if r.CheckFile() {
				t.Fatal("a disk that nobody wrote to has changed")
			}

			r.scribble(7)
			if restart {
				r.restart()
			} else if !r.CheckFile() || r.Status().State == Clean {
				t.Errorf("a disk that was written to is called clean: %+v", r.Status())
			}

			if policy == Resync {
				r.shows(m)
				continue
			}

			want := target.Extent{Off: 7 * leaf.BlockSize, Len: leaf.BlockSize}
			if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrConflict) || !slices.Equal(r.Status().Conflicts, []target.Extent{want}) {
				t.Errorf("%v, %+v", err, r.Status())
			}
		}
	}
}

// A disk is reread completely only if somebody else may have written to it.
func TestKnownWithoutReading(t *testing.T) {
	r := newRealDisk(t, Refuse)
	r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))
	m := r.h.add(bytes.Repeat([]byte{2}, 64<<10))
	r.shows(m)

	known := func(want bool) {
		t.Helper()
		rep, known, err := r.VerifyUnlessKnown(t.Context(), r.h)
		if err != nil || known != want || rep.Point != m.point || !known && !rep.StateMatch() {
			t.Errorf("known %v, %+v, %v", known, rep, err)
		}
	}

	known(true)
	r.restart()
	known(true)

	other, err := os.OpenFile(r.spec.Place, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}

	known(false) // another process with the file open may write during an update
	m = r.h.add(bytes.Repeat([]byte{3}, 64<<10))
	r.shows(m)

	if err := other.Close(); err != nil {
		t.Fatal(err)
	}

	known(false) // it may have written
	known(true)
	r.scribble(3)

	if rep, known, err := r.VerifyUnlessKnown(t.Context(), r.h); err != nil || known || rep.Differing != 1 || r.Status().State == Clean {
		t.Errorf("known %v, %+v, %v", known, rep, err)
	}
}

// A detached disk belongs to its user. A node that finds it in a stale disk list leaves it alone
// under every policy. If the same file is added again, it is compared and updated.
func TestDetachedDisk(t *testing.T) {
	r := newRealDisk(t, Overwrite)
	r.shows(r.h.add(bytes.Repeat([]byte{1}, 64<<10)))
	if err := r.Detach(); err != nil {
		t.Fatal(err)
	}

	r.scribble(2)
	want, err := os.ReadFile(r.spec.Place)
	if err != nil {
		t.Fatal(err)
	}

	m := r.h.add(bytes.Repeat([]byte{2}, 64<<10))
	r.start()
	if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrConflict) {
		t.Errorf("a detached disk is followed: %v", err)
	}
	if got, err := os.ReadFile(r.spec.Place); err != nil || !bytes.Equal(got, want) {
		t.Errorf("a detached disk was written to, %v", err)
	}

	r.spec.ID = ident.UUID{6}
	r.restart()
	r.shows(m)
}

// A disk that QEMU has open for writing is not written under any policy, and QEMU cannot open an
// active standby disk.
func TestMachineHasTheDisk(t *testing.T) {
	testenv.Need(t, "qemu-io")
	r := newRealDisk(t, Overwrite)
	content := bytes.Repeat([]byte{7}, 64<<10)
	if err := os.WriteFile(r.spec.Place, content, 0o600); err != nil {
		t.Fatal(err)
	}

	machine := exec.Command("qemu-io", "-f", "raw", r.spec.Place)
	in, err := machine.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}

	out, err := machine.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := machine.Start(); err != nil {
		t.Fatal(err)
	}
	if _, err := out.Read(make([]byte, 1)); err != nil { // the prompt shows that the file is open
		t.Fatal(err)
	}

	m := r.h.add(bytes.Repeat([]byte{1}, 64<<10))
	if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrBusy) || !strings.Contains(err.Error(), "qemu-io") {
		t.Errorf("a machine has the disk: %v", err)
	}
	if got, err := os.ReadFile(r.spec.Place); err != nil || !bytes.Equal(got, content) {
		t.Errorf("the disk of a machine was written to, %v", err)
	}

	_ = in.Close()
	_ = machine.Wait()

	for _, again := range []string{"retried", "retried after a restart"} {
		if err := r.Follow(t.Context(), r.h); !errors.Is(err, ErrBusy) {
			t.Fatalf("the machine is off, and the refused disk is %s: %v", again, err)
		}
		if r.Disk, err = New(r.spec, r.opt); err != nil {
			t.Fatal(err)
		}
	}

	added := r.spec
	added.ID = ident.NewUUID()
	if r.Disk, err = New(added, r.opt); err != nil {
		t.Fatal(err)
	}
	defer r.Close()

	r.shows(m)
	if out, err := exec.Command("qemu-io", "-f", "raw", "-c", "write 0 512", r.spec.Place).CombinedOutput(); err == nil && !strings.Contains(string(out), "lock") {
		t.Errorf("QEMU writes to a disk that follows: %s", out)
	}

	r.shows(m)
}
