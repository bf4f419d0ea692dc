package layout

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// Image is the raw content of an LVM logical volume. On a datastore, that is the disk of a VM.
type Image struct {
	Name  string // GROUP/VOLUME
	Label string // location, as in Found.Label
	Disk  int    // as in Found
	// Why explains to the user why the content cannot be read. If it is set, Size, ReadAt and
	// OnVolume must not be used.
	Why string
	// Partitioned reports that the content has a partition table of its own.
	Partitioned bool

	on *layer
}

// Size returns the size in bytes.
func (m *Image) Size() int64 { return m.on.size() }

// ReadAt implements fs.View.
func (m *Image) ReadAt(p []byte, off int64) error { return m.on.ReadAt(p, off) }

// OnVolume returns the pieces of the image in its own order, with their offsets on the volume.
func (m *Image) OnVolume() (runs []fs.Run) {
	for _, s := range m.on.segs {
		runs = append(runs, fs.Run{File: s.in, Off: s.out, Len: s.n})
	}
	return runs
}

// Contains reports whether the label is that of the image or of something inside it.
func (m *Image) Contains(label string) bool {
	return label == m.Label || strings.HasPrefix(label, m.Label+": ")
}

// newImage describes a logical volume of the physical volume with the given label.
func (l *Layout) newImage(vg *lvmVG, name, pvLabel string) *Image {
	m := &Image{Name: vg.name + "/" + name, Disk: l.disk, Why: vg.doubt}
	m.Label = join(pvLabel, "lvm "+m.Name)
	if slices.Contains(vg.snapshots, name) {
		m.Why = "it is an LVM snapshot, which stores only the blocks that differ from its origin"
	}
	return m
}

// probeImage lists a logical volume that should have size bytes, and searches it.
func (l *Layout) probeImage(m *Image, on *layer, size int64, depth int) error {
	m.on = on
	m.Why = cmp.Or(m.Why, on.doubt)
	if !on.covers(size) {
		m.Why = "some of its extents are missing from its physical volume"
	}
	err := l.probe(on, m.Label, depth)
	m.Partitioned = on.partitioned
	l.addImage(m)
	return err
}

// refuseImage lists a logical volume whose blocks cannot be located.
func (l *Layout) refuseImage(m *Image, why string) {
	m.Why = why
	l.addImage(m)
	l.addUnreadable(Unreadable{LogicalVolume, m.Label, why})
}

func (l *Layout) addImage(m *Image) {
	if l.replay && len(l.Images) < maxLVMSegments {
		l.Images = append(l.Images, m)
	}
}
