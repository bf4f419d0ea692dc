package disk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/ranges"
)

// Constants of the sidecar format. See docs/dev/formats/store.md.
const (
	sidecarVersion  = 1
	sidecarBytesMax = 256 << 20
	sidecarFixed    = 8 + 4 + 3*16 + 2*markBytes
	markBytes       = 1 + 8 + 16 + 8 + 32 + 8
)

var sidecarMagic = [8]byte{'W', 'E', 'I', 'R', 'D', 'I', 'S', 'K'}

// phase is the state of a disk as recorded in its sidecar.
type phase uint8

const (
	phaseClean    phase = 1 // the disk holds From, with poison in the listed blocks
	phaseApplying phase = 2 // between From and To; only the listed blocks differ from From
	phaseConflict phase = 3 // the disk holds From, except in the listed blocks
)

// mark identifies a point and the volume's size at that point.
type mark struct {
	Known  bool // if false, the disk has unknown content from before it was adopted
	Number uint64
	Point  ident.Point // if zero and Known is set, the disk is all zeroes
	Size   int64       // bytes
	State  leaf.State  // the state hash of the disk's content; stored only for a clean disk, and absent in older sidecars
	Scheme schemeID    // of State
}

// schemeID identifies a leaf scheme without revealing its key, because a sidecar lies beside a file
// that other programs read. The zero value is XXH3.
type schemeID struct {
	Fingerprint uint64
	Boundary    int64
}

func schemeIDOf(s leaf.Scheme) schemeID {
	return schemeID{Fingerprint: s.Key.Fingerprint(), Boundary: s.Boundary}
}

// withKey returns the scheme that id identifies. ok is false if that has another key.
func (id schemeID) withKey(key leaf.Key) (s leaf.Scheme, ok bool) {
	s = key.Below(id.Boundary)
	return s, schemeIDOf(s) == id
}

// sidecar is the identity and state of a disk.
type sidecar struct {
	Phase    phase
	LetGo    bool // the disk was detached; any list of disks that still contains it is outdated
	Disk     ident.UUID
	Group    ident.GroupID
	Volume   ident.VolumeID
	From, To mark // for a clean disk or a prefill, To holds the stamp
	Blocks   ranges.Set
}

func (m *mark) append(b []byte) []byte {
	known := byte(0)
	if m.Known {
		known = 1
	}
	b = append(b, known)
	b = binary.LittleEndian.AppendUint64(b, m.Number)
	b = append(b, m.Point.Timeline.UUID[:]...)
	b = binary.LittleEndian.AppendUint64(b, uint64(m.Point.End))
	b = append(b, m.Point.Digest[:]...)
	return binary.LittleEndian.AppendUint64(b, uint64(m.Size))
}

func (m *mark) parse(b []byte, g ident.GroupID) error {
	if b[0] > 1 {
		return fmt.Errorf("%w: flag %d of a point", ErrSidecar, b[0])
	}

	m.Known = b[0] == 1
	m.Number = binary.LittleEndian.Uint64(b[1:])
	copy(m.Point.Timeline.UUID[:], b[9:])
	m.Point.End = ident.Seq(binary.LittleEndian.Uint64(b[25:]))
	copy(m.Point.Digest[:], b[33:])

	if m.Point != (ident.Point{}) {
		m.Point.Group = g
	}
	if m.Size = int64(binary.LittleEndian.Uint64(b[65:])); m.Size < 0 {
		return fmt.Errorf("%w: size %d", ErrSidecar, m.Size)
	}
	return nil
}

func (s *sidecar) encode() []byte {
	b := make([]byte, 0, sidecarFixed+len(s.Blocks)*4+16)
	b = append(b, sidecarMagic[:]...)
	b = append(b, sidecarVersion, byte(s.Phase), 0, 0)
	if s.LetGo {
		b[10] = 1
	}

	b = append(b, s.Disk[:]...)
	b = append(b, s.Group.UUID[:]...)
	b = append(b, s.Volume.UUID[:]...)

	to := s.To
	if s.Phase == phaseClean {
		to.Point.Timeline.UUID = s.From.State.Bytes()
		binary.LittleEndian.PutUint64(to.Point.Digest[1:], s.From.Scheme.Fingerprint)
		binary.LittleEndian.PutUint64(to.Point.Digest[9:], uint64(s.From.Scheme.Boundary))
	}

	b = to.append(s.From.append(b))
	b = binary.AppendUvarint(b, uint64(len(s.Blocks)))
	last := uint64(0)
	for _, r := range s.Blocks {
		b = binary.AppendUvarint(b, uint64(r.Off)-last)
		b = binary.AppendUvarint(b, uint64(r.Len))
		last = uint64(r.End())
	}

	return appendSum(b)
}

func appendSum(b []byte) []byte {
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

func decodeSidecar(b []byte) (*sidecar, error) {
	if len(b) < sidecarFixed+5 {
		return nil, fmt.Errorf("%w: %d bytes, want at least %d", ErrSidecar, len(b), sidecarFixed+5)
	}
	if [8]byte(b[:8]) != sidecarMagic {
		return nil, fmt.Errorf("%w: magic is %q, want %q", ErrSidecar, b[:8], sidecarMagic[:])
	}

	body, sum := b[:len(b)-4], binary.LittleEndian.Uint32(b[len(b)-4:])
	if got := crc32c.Sum(body); got != sum {
		return nil, fmt.Errorf("%w: checksum is %08x, want %08x", ErrSidecar, got, sum)
	}
	if b[8] != sidecarVersion {
		return nil, fmt.Errorf("%w: version %d, this build reads %d", ErrSidecar, b[8], sidecarVersion)
	}

	s := &sidecar{Phase: phase(b[9]), LetGo: b[10] == 1}
	if s.Phase < phaseClean || s.Phase > phaseConflict {
		return nil, fmt.Errorf("%w: state %d", ErrSidecar, b[9])
	}

	copy(s.Disk[:], b[12:])
	copy(s.Group.UUID[:], b[28:])
	copy(s.Volume.UUID[:], b[44:])

	if err := s.From.parse(b[60:], s.Group); err != nil {
		return nil, err
	}
	if err := s.To.parse(b[60+markBytes:], s.Group); err != nil {
		return nil, err
	}

	if s.Phase == phaseClean {
		s.From.State, s.To.Point.Timeline = leaf.StateOf(s.To.Point.Timeline.UUID), ident.Timeline{}
		s.From.Scheme.Fingerprint = binary.LittleEndian.Uint64(s.To.Point.Digest[1:])
		s.From.Scheme.Boundary = int64(binary.LittleEndian.Uint64(s.To.Point.Digest[9:]))
		clear(s.To.Point.Digest[1:17])
		if s.To.Point == (ident.Point{Group: s.Group}) { // there is no stamp
			s.To.Point = ident.Point{}
		}
	}

	return s, s.parseBlocks(body[sidecarFixed:])
}

func (s *sidecar) parseBlocks(b []byte) error {
	n, k := binary.Uvarint(b)
	if k <= 0 || n > uint64(len(b)) {
		return fmt.Errorf("%w: %d runs in %d bytes", ErrSidecar, n, len(b))
	}

	b = b[k:]
	last := uint64(0)
	for range n {
		gap, k := binary.Uvarint(b)
		if k <= 0 || gap > 1<<52 {
			return fmt.Errorf("%w: gap of a run of blocks", ErrSidecar)
		}
		count, j := binary.Uvarint(b[k:])
		if j <= 0 || count == 0 || count > 1<<52 || last+gap+count > 1<<52 || (gap == 0 && last > 0) {
			return fmt.Errorf("%w: run of %d blocks %d after %d", ErrSidecar, count, gap, last)
		}
		s.Blocks.Add(int64(last+gap), int64(count))
		last += gap + count
		b = b[k+j:]
	}

	if len(b) > 0 {
		return fmt.Errorf("%w: %d bytes after the list of blocks", ErrSidecar, len(b))
	}
	return nil
}

// loadSidecar returns nil, nil if there is none.
func loadSidecar(fsys vfs.FS, path string) (*sidecar, error) {
	b, err := durable.ReadFile(fsys, path, sidecarBytesMax)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("sidecar: %w", err)
	}

	s, err := decodeSidecar(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return s, nil
}

// store durably replaces the sidecar at path.
func (s *sidecar) store(fsys vfs.FS, path string) error {
	b := s.encode()
	if len(b) > sidecarBytesMax {
		return fmt.Errorf("sidecar of %d bytes, at most %d", len(b), sidecarBytesMax)
	}
	if err := durable.WriteFile(fsys, path, path+".tmp", b); err != nil {
		return fmt.Errorf("sidecar: %w", err)
	}
	return nil
}
