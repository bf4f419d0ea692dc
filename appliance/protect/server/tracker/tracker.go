package tracker

import (
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/server/marks"
	"github.com/weirstor/weir/target/shell"
)

// Disk is a device to track.
type Disk struct {
	Size      int64   // bytes
	Sequences []int64 // the diskseq of the device and of its hidden paths
}

const (
	programs = 1 + len(marks.Header{}.SeenMisses) // the issue program, then the copies of the completion program
	mapPin   = "marks"
)

// Tracker is a set of attached programs with their marks. It is not safe for concurrent use.
type Tracker struct {
	Marks *marks.Marks

	memory   []byte
	array    *ebpf.Map
	programs []*ebpf.Program
	links    []link.Link
}

func layoutOf(disks []Disk) marks.Layout {
	var sizes []int64
	for _, d := range disks {
		sizes = append(sizes, d.Size)
	}
	return marks.NewLayout(sizes)
}

func identityOf(disks []Disk) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, marks.Version, disks)
	return h.Sum64()
}

// Attach starts tracking with empty marks. Tracking ends at Close, unless Pin is called.
func Attach(disks []Disk) (_ *Tracker, err error) {
	t, layout := &Tracker{}, layoutOf(disks)
	defer func() {
		if errors.Is(err, os.ErrPermission) && !errors.As(err, new(*ebpf.VerifierError)) {
			err = fmt.Errorf("the kernel does not permit this process to load BPF programs; run it as root, outside any container: %w", err)
		} else if err != nil && !errors.Is(err, ErrUnsupported) {
			err = fmt.Errorf("%w: %w", ErrUnsupported, err)
		}
		if err != nil {
			t.Close()
		}
	}()

	offsets, err := kernelOffsets()
	if err != nil {
		return nil, err
	}

	t.array, err = ebpf.NewMap(&ebpf.MapSpec{
		Name:       "weir_marks",
		Type:       ebpf.Array,
		KeySize:    4,
		ValueSize:  8,
		MaxEntries: uint32(layout.Words()),
		Flags:      unix.BPF_F_MMAPABLE,
	})
	if err != nil {
		return nil, err
	}
	if err := t.mapMarks(layout); err != nil {
		return nil, err
	}

	slept, err := sleepTime()
	if err != nil {
		return nil, err
	}

	t.Marks.Identity.Store(identityOf(disks))
	t.Marks.SeenSleep.Store(slept)

	for i := range programs {
		a := assembler{offsets: offsets, disks: disks, layout: layout, mapFD: t.array.FD(), issue: i == 0}
		name, tracepoint := "weir_complete", "block_rq_complete"
		if a.issue {
			name, tracepoint = "weir_issue", "block_rq_issue"
		}

		p, err := ebpf.NewProgram(&ebpf.ProgramSpec{
			Name:         name,
			Type:         ebpf.Tracing,
			AttachType:   ebpf.AttachTraceRawTp,
			AttachTo:     tracepoint,
			License:      licence,
			Instructions: a.program(),
		})
		if err != nil {
			return nil, fmt.Errorf("loading the program for %s: %w", tracepoint, err)
		}

		t.programs = append(t.programs, p)
		l, err := link.AttachTracing(link.TracingOptions{Program: p})
		if err != nil {
			return nil, fmt.Errorf("attaching to %s: %w", tracepoint, err)
		}

		t.links = append(t.links, l)
	}

	return t, nil
}

func (t *Tracker) mapMarks(l marks.Layout) (err error) {
	if t.memory, err = unix.Mmap(t.array.FD(), 0, int(l.Words()*8), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED); err != nil {
		return fmt.Errorf("mapping the bitmaps: %w", err)
	}
	t.Marks = marks.Open(unsafe.Slice((*atomic.Uint64)(unsafe.Pointer(&t.memory[0])), l.Words()), l)
	return nil
}

func programPin(dir string, i int) string { return filepath.Join(dir, fmt.Sprint("program", i)) }
func linkPin(dir string, i int) string    { return filepath.Join(dir, fmt.Sprint("link", i)) }

// CheckPinDir returns an error unless dir can be created in a BPF file system.
func CheckPinDir(dir string) error {
	var fs unix.Statfs_t
	if parent := filepath.Dir(dir); unix.Statfs(parent, &fs) != nil || uint32(fs.Type) != unix.BPF_FS_MAGIC {
		return fmt.Errorf("the BPF file system is not mounted; %s", shell.Step("run", "mount -t bpf bpf "+shell.Word(parent)))
	}
	return nil
}

// Pin makes a tracker from Attach outlive this process. It replaces whatever is pinned in dir.
func (t *Tracker) Pin(dir string) error {
	if err := CheckPinDir(dir); err != nil {
		return err
	}
	if err := Remove(dir); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}

	for i := range programs {
		err := t.programs[i].Pin(programPin(dir, i))
		if err == nil {
			err = t.links[i].Pin(linkPin(dir, i))
		}
		if err != nil {
			return fmt.Errorf("pinning the tracking programs in %s: %w", dir, err)
		}
	}

	return t.array.Pin(filepath.Join(dir, mapPin)) // last, so that a pinned map implies attached programs
}

// Resume takes over the tracker that is pinned in dir. If there is none for these disks, it returns
// nil and the reason.
func Resume(dir string, disks []Disk) (*Tracker, marks.Loss) {
	t, layout := &Tracker{}, layoutOf(disks)
	fail := func(why marks.Loss) (*Tracker, marks.Loss) {
		t.Close()
		return nil, why
	}

	var err error
	if t.array, err = ebpf.LoadPinnedMap(filepath.Join(dir, mapPin), nil); err != nil {
		return fail(marks.Restarted)
	}

	var identity uint64
	if int64(t.array.MaxEntries()) != layout.Words() || t.array.Lookup(uint32(unsafe.Offsetof(marks.Header{}.Identity)/8), &identity) != nil ||
		identity != identityOf(disks) {
		return fail(marks.DisksChanged)
	}

	for i := range programs {
		p, err := ebpf.LoadPinnedProgram(programPin(dir, i), nil)
		if err != nil {
			return fail(marks.Restarted)
		}
		t.programs = append(t.programs, p)
		l, err := link.LoadPinnedLink(linkPin(dir, i), nil)
		if err != nil {
			return fail(marks.Restarted)
		}
		t.links = append(t.links, l)
	}

	if t.mapMarks(layout) != nil {
		return fail(marks.Restarted)
	}
	return t, marks.NoLoss
}

// Remove deletes the pins in dir. Tracking ends once every Tracker that uses them is closed.
func Remove(dir string) error {
	if err := os.Remove(filepath.Join(dir, mapPin)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return os.RemoveAll(dir)
}

// Close releases this process's references. Marks must not be used afterwards.
func (t *Tracker) Close() {
	// Closing these descriptors and unmapping a valid mapping cannot fail.
	for _, l := range t.links {
		_ = l.Close()
	}
	for _, p := range t.programs {
		_ = p.Close()
	}
	if t.memory != nil {
		_ = unix.Munmap(t.memory)
	}
	_ = t.array.Close()
}

func (t *Tracker) misses(program int) (uint64, error) {
	stats, err := t.programs[program].Stats()
	if err != nil {
		return 0, fmt.Errorf("reading the statistics of a tracking program: %w", err)
	}
	return stats.RecursionMisses, nil
}

// MissedIssues returns the number of issue events that the kernel has skipped, or whose range is
// unknown.
func (t *Tracker) MissedIssues() (uint64, error) {
	n, err := t.misses(0)
	return n + t.Marks.Unlocated.Load(), err
}

// Audit invalidates the marks if a write may have completed without a mark since the last audit.
func (t *Tracker) Audit() error {
	m := t.Marks
	if n := m.Unlocated.Load(); n != m.SeenUnlocated.Load() {
		m.Invalidate(marks.UnlocatedWrite)
		m.SeenUnlocated.Store(n)
	}

	slept, err := sleepTime()
	if err != nil {
		return err
	}

	if slept-m.SeenSleep.Load() > int64(time.Second) { // the hibernation image, and other systems, write unseen
		m.Invalidate(marks.Suspended)
		m.SeenSleep.Store(slept)
	}

	if NestingVerified(Release()) {
		return nil
	}

	var misses [len(m.SeenMisses)]uint64
	all := true
	for i := range misses {
		if misses[i], err = t.misses(1 + i); err != nil {
			return err
		}
		all = all && misses[i] != m.SeenMisses[i].Load()
	}

	if all {
		m.Invalidate(marks.MissedEvents)
	}

	for i, n := range misses {
		m.SeenMisses[i].Store(n)
	}

	return nil
}
