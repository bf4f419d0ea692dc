package checkpoint

import (
	"bytes"
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/internal/spec"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/intercept/wal"
	"github.com/weirstor/weir/target/errkind"
)

const specFile = "../../docs/dev/formats/write-log.md"

// The constants and offsets in the specification match the code.
func TestSpecification(t *testing.T) {
	got, err := spec.Constants(specFile, "checkpoint.")
	if err != nil {
		t.Fatal(err)
	}

	want := map[string]int{
		"Version":      Version,
		"SlotBytes":    SlotBytes,
		"HeaderBytes":  HeaderBytes,
		"VolumesMax":   VolumesMax,
		"NameBytesMax": NameBytesMax,
		"ShadowsMax":   ShadowsMax,
	}

	if !maps.Equal(got, want) {
		t.Errorf("the specification says %v, the code %v", got, want)
	}

	layout, err := spec.Layout(specFile, "Slot")
	if err != nil {
		t.Fatal(err)
	}

	for name, off := range map[string]int{
		"version":    offVersion,
		"CRC-32C":    offCRC,
		"generation": offGeneration,
		"length":     offLength,
		"content":    HeaderBytes,
	} {
		if layout[name].Off != off {
			t.Errorf("%s is at %d in the code, specification: %+v", name, off, layout[name])
		}
	}
}

// full returns a state in which every field is set.
func full() State {
	id := ident.VolumeID{UUID: ident.NewUUID()}
	p := ident.Point{
		Group:    ident.GroupID{UUID: ident.NewUUID()},
		Timeline: ident.Timeline{UUID: ident.NewUUID()},
		End:      9,
	}

	p.Digest[3] = 7
	next := p
	next.End = 12

	return State{
		Group:        p.Group,
		Timeline:     p.Timeline,
		SegmentBytes: 1 << 20,
		Start: wal.Start{
			Pos:    1<<20 + 4096,
			Seq:    10,
			Synced: 11,
			Cuts:   []wal.Cut{{Segment: 1, End: 8192, Next: 4, Seq: 11}},
		},
		NextNumber: 3,
		Volumes:    []Volume{{Number: 2, ID: id, Name: "data", Size: 1 << 30, BlockSize: 512}},
		Committed:  p,
		States:     map[ident.VolumeID]leaf.State{id: {Hi: 1, Lo: 2}},
		Sent:       &Sent{First: 10, Point: next},
		NextShadow: 5,
		Shadows: []Shadow{{ID: 3, End: 9, NextNumber: 2}, {
			ID:         4,
			End:        20,
			Name:       "monday",
			SealedAt:   7,
			NextNumber: 3,
			Volumes:    []Volume{{Number: 2, ID: id, Name: "data", Size: 4096, BlockSize: 512}},
		}},
		Tables: []Table{{
			Shadow: NoShadow,
			Volume: 2,
			Mark:   leaf.Mark{ID: 8, Generation: 7, Pages: 6},
		}, {Shadow: 4, Volume: 2}},
		Maps: []Map{{Volume: 2, End: 9, Sum: 5}},
	}
}

func TestRoundTrip(t *testing.T) {
	for _, s := range []State{full(), {SegmentBytes: wal.SegmentBytesMin, States: map[ident.VolumeID]leaf.State{}}} {
		got, err := Decode(s.Encode())
		if err != nil || !reflect.DeepEqual(got, s) {
			t.Errorf("got %+v, %v, want %+v", got, err, s)
		}
		if c := s.Clone(); !reflect.DeepEqual(c.Encode(), s.Encode()) {
			t.Errorf("clone is %+v, want %+v", c, s)
		}
	}
}

// The newest valid slot or backup counts. A file without any is refused, and a newer version is
// refused by name.
func TestSlots(t *testing.T) {
	fs := vfstest.NewMem(1)
	s := full()
	store, err := Create(fs, "/d", &s)
	if err != nil {
		t.Fatal(err)
	}

	for range 3 {
		s.NextNumber++
		if err := store.Write(&s); err != nil {
			t.Fatal(err)
		}
	}

	expect := func(want uint32) {
		t.Helper()
		_, got, err := Open(fs, "/d")
		if err != nil || got.NextNumber != want {
			t.Fatalf("next number %d, %v, want %d", got.NextNumber, err, want)
		}
	}

	corrupt := func(off int64) {
		t.Helper()
		if err := fs.Corrupt("/d/checkpoint", off, 0x40); err != nil {
			t.Fatal(err)
		}
	}

	expect(6)
	corrupt(100) // generation 4 is in slot 0
	expect(6)
	corrupt(SlotBytes + offVersion + 1)
	expect(6)
	corrupt(SlotBytes + offVersion + 1)

	if err := fs.Remove("/d/" + BackupName); err != nil {
		t.Fatal(err)
	}

	expect(5)
	corrupt(SlotBytes + HeaderBytes + 3)
	if _, _, err := Open(fs, "/d"); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("both slots damaged: %v", err)
	}

	corrupt(100)
	expect(6)
	newer := make([]byte, HeaderBytes)
	copy(newer, magic)
	newer[offVersion] = VersionKeyed + 1
	binary.LittleEndian.PutUint32(newer[offCRC:], slotCRC(newer))

	if _, err := store.file.WriteAt(newer, SlotBytes); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Open(fs, "/d"); !errors.Is(err, errkind.Version) {
		t.Fatalf("newer version: %v", err)
	}
}

// Decode rejects invalid states.
func TestDecodeRefuses(t *testing.T) {
	for name, change := range map[string]func(*State){
		"segment length": func(s *State) { s.SegmentBytes = 5000 },
		"size":           func(s *State) { s.Volumes[0].Size = -512 },
		"unaligned size": func(s *State) { s.Volumes[0].Size++ },
		"block size":     func(s *State) { s.Volumes[0].BlockSize = 1024 },
		"no name":        func(s *State) { s.Volumes[0].Name = "" },
		"shadows":        func(s *State) { s.Shadows[1].End = 9 },
		"same volume":    func(s *State) { s.Volumes = append(s.Volumes, s.Volumes[0]) },
	} {
		s := full()
		change(&s)
		if _, err := Decode(s.Encode()); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}

	good := full()
	b := good.Encode()
	for n := range b {
		if _, err := Decode(b[:n]); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%d of %d bytes: %v", n, len(b), err)
		}
	}

	if _, err := Decode(append(b, 0)); !errors.Is(err, ErrCorrupt) {
		t.Errorf("a byte too many: %v", err)
	}
}

func TestDump(t *testing.T) {
	fs := vfstest.NewMem(1)
	s := full()
	if _, err := Create(fs, "/d", &s); err != nil {
		t.Fatal(err)
	}

	f, err := fs.Open("/d/checkpoint")
	if err != nil {
		t.Fatal(err)
	}

	b := make([]byte, 2*SlotBytes)
	if _, err := f.ReadAt(b, 0); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	if err := Dump(&out, b); err != nil {
		t.Fatal(err)
	}

	for _, want := range []string{"slot 0: checkpoint is damaged", "slot 1: generation 1", `"data"`, `shadow 4 keeps the state at 20 "monday"`, "sent"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

func FuzzDecodeSlot(f *testing.F) {
	fs := vfstest.NewMem(1)
	s := full()
	if _, err := Create(fs, "/d", &s); err != nil {
		f.Fatal(err)
	}

	file, err := fs.Open("/d/checkpoint")
	if err != nil {
		f.Fatal(err)
	}

	b := make([]byte, 1024)
	if _, err := file.ReadAt(b, SlotBytes); err != nil {
		f.Fatal(err)
	}

	f.Add(b)

	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = DecodeSlot(b)
		_, _ = decodeSyncMark(b)
		_, _ = decode(b, 1)
		s, err := Decode(b) // without the checksum in the way
		if err == nil && string(s.Encode()) != string(b) && len(s.States) == 0 {
			t.Errorf("%x decodes to %+v, which encodes differently", b, s)
		}
	})
}

func FuzzDecodeVolume(f *testing.F) {
	s := full()
	f.Add(AppendVolume(nil, &s.Volumes[0]))
	f.Fuzz(func(t *testing.T, b []byte) {
		if v, err := DecodeVolume(b); err == nil && string(AppendVolume(nil, &v)) != string(b) {
			t.Errorf("%x decodes to %+v, which encodes differently", b, v)
		}
	})
}

// Write rejects a state that Open could not read, and keeps the previous one.
func TestUnreadableStateIsNotWritten(t *testing.T) {
	fs := vfstest.NewMem(1)
	s := full()
	store, err := Create(fs, "/d", &s)
	if err != nil {
		t.Fatal(err)
	}

	bad := s.Clone()
	for i := range ShadowsMax {
		bad.Shadows = append(bad.Shadows, Shadow{ID: uint32(5 + i), End: ident.Seq(21 + i)})
	}

	for range 2 { // both slots
		if err := store.Write(&bad); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("got %v, want ErrCorrupt", err)
		}
	}

	if _, got, err := Open(fs, "/d"); err != nil || got.Generation != s.Generation {
		t.Errorf("generation %d, %v; want %d", got.Generation, err, s.Generation)
	}
}

// badSector is a file whose reads fail from the offset at on.
type badSector struct {
	vfs.Reader
	at int64
}

func (f badSector) ReadAt(p []byte, off int64) (int, error) {
	if off >= f.at {
		return 0, syscall.EIO
	}
	return f.Reader.ReadAt(p, off)
}

// An unreadable slot may be the newest one, so the other slot is not used in its place.
func TestUnreadableSlot(t *testing.T) {
	state := full()
	st, err := Create(vfstest.NewMem(1), "/g", &state)
	if err == nil {
		err = st.Write(&state)
	}
	if err != nil {
		t.Fatal(err)
	}
	if s, err := newest(st.file); err != nil || s.Generation != 2 {
		t.Fatalf("generation %d, %v", s.Generation, err)
	}
	if s, err := newest(badSector{st.file, SlotBytes}); !errors.Is(err, syscall.EIO) || errors.Is(err, ErrCorrupt) {
		t.Errorf("generation %d, %v; want the disk's error", s.Generation, err)
	}
}

// Both slots are allocated when the file is created, so that they can be written on a disk that has
// filled up since.
func TestWriteOnFullDisk(t *testing.T) {
	fs, s := vfstest.NewMem(1), full()
	allocated, diskFull := make(map[int64]int64), false // bytes, by offset
	fs.SetHook(func(op vfstest.Op) error {
		switch {
		case op.Name == "allocate" && !diskFull:
			allocated[op.Off] = op.N
		case (op.Name == "allocate" || op.Name == "write") && diskFull && op.N > allocated[op.Off]:
			return syscall.ENOSPC
		}
		return nil
	})

	store, err := Create(fs, "/d", &s)
	if err != nil {
		t.Fatal(err)
	}

	diskFull = true
	if err := errors.Join(store.Write(&s), store.Write(&s)); err != nil {
		t.Fatal(err)
	}
	if _, got, err := Open(fs, "/d"); err != nil || got.Generation != 3 {
		t.Errorf("generation %d, %v; want 3", got.Generation, err)
	}
}

func TestStoredSlotOfVersion4(t *testing.T) {
	b, err := os.ReadFile("testdata/version-4.slot")
	if err != nil {
		t.Fatal(err)
	}
	s, err := DecodeSlot(b)
	if err != nil || !s.Overwritten || !reflect.DeepEqual(s.Start, full().Start) {
		t.Errorf("got %+v, %v", s, err)
	}
}

// keyedHashings returns Hashings in which every field is set.
func keyedHashings(t *testing.T) Hashings {
	t.Helper()
	former, err := leaf.KeyOf(bytes.Repeat([]byte{1}, leaf.KeyBytes))
	key, failed := leaf.KeyOf(bytes.Repeat([]byte{2}, leaf.KeyBytes))
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	return NewHashings(key).With(1, Hashing{Scheme: former.Below(5)}.With(key.Below(9))).With(2, Hashing{})
}

func TestStoredSlotOfVersion5(t *testing.T) {
	b, err := os.ReadFile("testdata/version-5.slot")
	if err != nil {
		t.Fatal(err)
	}

	s, err := DecodeSlot(b)
	if want := keyedHashings(t); err != nil || !s.Overwritten || !s.Hashings.Equal(want) || !bytes.Equal(s.Encode(), b[HeaderBytes:]) {
		t.Errorf("got %+v, %v", s, err)
	}

	var dump bytes.Buffer
	if s.dump(&dump); bytes.Contains(dump.Bytes(), []byte("02020202")) {
		t.Errorf("the dump shows the key:\n%s", &dump)
	}
}
