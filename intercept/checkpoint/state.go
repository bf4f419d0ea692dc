package checkpoint

import (
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// Version of the format. Version 1 has no State.Tables and no State.Maps.
const Version = 2

// VersionWithoutCopy replaces Version in the slots of a group whose bases lack content. The layout
// is the same. It keeps out the releases that would rebuild lost leaves from the holes.
const VersionWithoutCopy = 3

// VersionOverwritten replaces Version while a failback overwrites the bases. The layout is the
// same. It keeps out the releases that do not know the saved blocks, and would therefore take the
// bases for the group's content.
const VersionOverwritten = 4

// VersionKeyed replaces the other versions in the slots of a group that has a leaf key. The state
// then ends with its Hashings, and the header has State.Overwritten.
const VersionKeyed = 5

// LocalCopy says which content the bases of a group hold.
type LocalCopy uint8

// The values of LocalCopy.
const (
	FullCopy   LocalCopy = iota // all content
	HashesOnly                  // only the content that is not committed yet
	Refilling                   // any part of the content; nothing is evicted
)

// Limits on the contents of a checkpoint.
const (
	VolumesMax   = 256 // the volume tables must fit in a slot: docs/dev/formats/write-log.md, 4.2
	ShadowsMax   = 8
	NameBytesMax = 255
	cutsMax      = 4096
	filesMax     = 1 << 15
)

// ErrCorrupt is returned for a damaged checkpoint. A newer format yields errkind.Version instead.
var ErrCorrupt = errors.New("checkpoint is damaged")

// Volume is one entry of the volume table.
type Volume struct {
	Number    uint32 // identifies the volume in log records; never reused
	ID        ident.VolumeID
	Name      string
	Size      int64 // bytes
	BlockSize int   // bytes
}

// Sent is a range of records whose commit may have been sent to the provider, with an unknown
// outcome.
type Sent struct {
	First ident.Seq
	Point ident.Point // Point.End is the last sequence number of the range
}

// State is the content of a checkpoint.
type State struct {
	Generation   uint64 // grows by one with each write
	Group        ident.GroupID
	Timeline     ident.Timeline
	SegmentBytes int64
	Overwritten  bool // see VersionOverwritten

	// Start is the beginning of the part of the log that has not been applied to the base.
	Start wal.Start

	NextNumber uint32   // number that the next volume will get
	Volumes    []Volume // the volume table at Start

	Committed ident.Point // zero before the first commit
	States    map[ident.VolumeID]leaf.State
	Sent      *Sent

	NextShadow uint32   // ID of the next shadow
	Shadows    []Shadow // sorted by End; none ends before Committed

	InRounds  bool      // the volumes are consistent only at the end of a round; stored in the header of the slot
	LocalCopy LocalCopy // stored there too

	// Tables and Maps list the files that must exist, and identify their content.
	Tables   []Table
	Maps     []Map
	Hashings Hashings

	// Unlisted is true for a checkpoint of version 1, which has no such lists. It is not stored.
	Unlisted bool
}

// Table lists the leaf table of a base or of a shadow.
type Table struct {
	Shadow uint32 // the shadow's ID, or NoShadow
	Volume uint32 // volume number
	Mark   leaf.Mark
}

// NoShadow is the Table.Shadow of a base.
const NoShadow = ^uint32(0)

// Map lists the map of a first sync at one point.
type Map struct {
	Volume uint32    // volume number
	End    ident.Seq // end of the point
	Sum    uint64    // XXH3-64 of the file
}

// Shadow describes a copy-on-write snapshot of the base. It preserves the blocks as of End that
// have since been overwritten in the base.
type Shadow struct {
	ID         uint32    // appears in the shadow's file names; never reused
	End        ident.Seq // last sequence number of the preserved state
	Name       string    // name of the recovery point at End; empty if it has none
	SealedAt   int64     // ns since 1970
	NextNumber uint32    // number of the next volume as of End
	Volumes    []Volume  // the volume table at End
}

// Clone returns a copy of s that can be modified independently.
func (s *State) Clone() State {
	c := *s
	c.Start.Cuts = slices.Clone(s.Start.Cuts)
	c.Volumes = slices.Clone(s.Volumes)
	c.Shadows = slices.Clone(s.Shadows) // the data that a Shadow refers to is immutable
	c.Tables, c.Maps = slices.Clone(s.Tables), slices.Clone(s.Maps)
	c.States = make(map[ident.VolumeID]leaf.State, len(s.States))

	for id, st := range s.States {
		c.States[id] = st
	}

	if s.Sent != nil {
		sent := *s.Sent
		c.Sent = &sent
	}

	return c
}

// Encode returns s in the form that Decode reads.
func (s *State) Encode() []byte {
	var e encoder
	e.u64(s.Generation)
	e.raw(s.Group.UUID[:])
	e.raw(s.Timeline.UUID[:])
	e.u64(uint64(s.SegmentBytes))
	e.u64(uint64(s.Start.Pos))
	e.u64(uint64(s.Start.Seq))
	e.u64(uint64(s.Start.Synced))
	e.u32(uint32(len(s.Start.Cuts)))

	for _, c := range s.Start.Cuts {
		e.u64(c.Segment)
		e.u64(uint64(c.End))
		e.u64(c.Next)
		e.u64(uint64(c.Seq))
	}

	e.table(s.NextNumber, s.Volumes)
	e.point(s.Committed)
	e.states(s.States)
	e.bool(s.Sent != nil)

	if s.Sent != nil {
		e.u64(uint64(s.Sent.First))
		e.point(s.Sent.Point)
	}

	e.u32(s.NextShadow)
	e.u32(uint32(len(s.Shadows)))
	for i := range s.Shadows {
		e.shadow(&s.Shadows[i])
	}

	e.files(s.Tables, s.Maps)
	if s.Hashings.keyed() {
		e.hashings(s.Hashings)
	}
	return e.b
}

// Decode parses and validates the output of Encode.
func Decode(b []byte) (State, error) { return decode(b, VersionKeyed) }

func decode(b []byte, version uint32) (State, error) {
	d := decoder{b: b}
	s := State{Unlisted: version == 1}
	s.Generation = d.u64()
	copy(s.Group.UUID[:], d.raw(16))
	copy(s.Timeline.UUID[:], d.raw(16))
	s.SegmentBytes = int64(d.u64())
	s.Start.Pos = wal.Pos(d.u64())
	s.Start.Seq = ident.Seq(d.u64())
	s.Start.Synced = ident.Seq(d.u64())

	for range d.count(cutsMax) {
		s.Start.Cuts = append(s.Start.Cuts, wal.Cut{
			Segment: d.u64(),
			End:     int64(d.u64()),
			Next:    d.u64(),
			Seq:     ident.Seq(d.u64()),
		})
	}

	s.NextNumber, s.Volumes = d.table()
	s.Committed = d.point()
	s.States = d.states()

	if d.bool() {
		s.Sent = &Sent{First: ident.Seq(d.u64()), Point: d.point()}
	}

	s.NextShadow = d.u32()
	for range d.count(ShadowsMax) {
		s.Shadows = append(s.Shadows, d.shadow())
	}

	if !s.Unlisted {
		s.Tables, s.Maps = d.files()
	}
	if version == VersionKeyed && len(d.b) > 0 {
		s.Hashings = d.hashings()
	}
	return s, d.finish(&s)
}

// finish returns any decoding error, and otherwise validates the decoded state s.
func (d *decoder) finish(s *State) error {
	switch {
	case d.err != nil:
		return d.err
	case len(d.b) != 0:
		return fmt.Errorf("%w: %d bytes too many", ErrCorrupt, len(d.b))
	case s.SegmentBytes < wal.SegmentBytesMin || s.SegmentBytes%wal.PageBytes != 0:
		return fmt.Errorf("%w: segments of %d bytes", ErrCorrupt, s.SegmentBytes)
	}

	for i := range s.Shadows {
		if err := checkTable(s.Shadows[i].Volumes); err != nil {
			return err
		}
		if i > 0 && s.Shadows[i-1].End >= s.Shadows[i].End {
			return fmt.Errorf("%w: shadows out of order", ErrCorrupt)
		}
	}

	return checkTable(s.Volumes)
}

// checkTable returns an error if a volume is invalid or if two volumes have the same number or
// name.
func checkTable(volumes []Volume) error {
	for i := range volumes {
		if err := volumes[i].check(); err != nil {
			return err
		}
		for j := range i {
			if volumes[j].Number == volumes[i].Number || volumes[j].Name == volumes[i].Name {
				return fmt.Errorf("%w: volume %q is listed twice", ErrCorrupt, volumes[i].Name)
			}
		}
	}
	return nil
}

// check returns an error if the size, block size or name of v is invalid.
func (v *Volume) check() error {
	if v.Size < 0 || v.BlockSize != 512 && v.BlockSize != 4096 || v.Size%int64(v.BlockSize) != 0 || v.Name == "" {
		return fmt.Errorf("%w: volume %q of %d bytes in blocks of %d", ErrCorrupt, v.Name, v.Size, v.BlockSize)
	}
	return nil
}

// AppendVolume appends the encoding of v that is used in the log's table records.
func AppendVolume(dst []byte, v *Volume) []byte {
	e := encoder{b: dst}
	e.volume(v)
	return e.b
}

// DecodeVolume parses the output of AppendVolume, which must fill all of b.
func DecodeVolume(b []byte) (Volume, error) {
	d := decoder{b: b}
	v := d.volume()
	if d.err == nil && len(d.b) != 0 {
		d.fail()
	}
	if d.err != nil {
		return Volume{}, d.err
	}
	return v, v.check()
}
