package layout

import (
	"cmp"
	"maps"
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

// Disk is one disk of a machine.
type Disk struct {
	fs.View
	Name string
	Size int64
}

// FindOnDisks is Find with replay for the disks of a machine. It also opens linear logical volumes
// that span disks. Labels start with the disk's name, except on the first disk. Volume offsets
// count through all disks. Only a failed read of the first disk is an error.
func FindOnDisks(disks []Disk) (*Layout, error) {
	l := &Layout{add: func(int64, int64, fs.Region) {}, replay: true, listUnread: true, split: map[string]*splitLV{}}
	if err := l.probe(whole(concatenation(disks), 0, disks[0].Size), "", 0); err != nil {
		return nil, err
	}

	names, start := slices.Clone(l.names), disks[0].Size
	for i, d := range disks[1:] {
		l.disk = i + 1
		if err := l.probe(whole(concatenation(disks), start, d.Size), d.Name, 0); err != nil {
			l.addUnreadable(Unreadable{"disk", d.Name, err.Error()})
		}
		start += d.Size
	}

	for _, id := range slices.Sorted(maps.Keys(l.split)) {
		lv := l.split[id]
		l.disk = lv.image.Disk
		if !lv.complete() {
			l.refuseImage(lv.image, notLinear)
		} else if err := l.probeImage(lv.image, lv.device, lv.size, maxDepth-3); err != nil {
			l.addUnreadable(Unreadable{LogicalVolume, lv.image.Label, err.Error()})
		}
	}

	l.names = names
	return l, nil
}

// concatenation is a View of several disks, one after another. A read must not cross from one disk
// to the next.
type concatenation []Disk

func (c concatenation) ReadAt(p []byte, off int64) error {
	for _, d := range c {
		if off < d.Size {
			return d.ReadAt(p, off)
		}
		off -= d.Size
	}
	clear(p)
	return nil
}

// splitLV collects the parts of a logical volume that lies on several physical volumes.
type splitLV struct {
	image         *Image
	size, version int64
	device        *layer
}

// addPart adds the part of lv that lies on the physical volume pv.
func (l *Layout) addPart(vg *lvmVG, lv lvmLV, pv *layer, label string) {
	part, s := vg.deviceOf(lv, pv), l.split[lv.id]
	switch {
	case len(part.segs) == 0:
	case s == nil:
		l.split[lv.id] = &splitLV{l.newImage(vg, lv.name, label), lv.extents * vg.extent, vg.version, part}
	case s.version == vg.version:
		s.image.Why = cmp.Or(s.image.Why, vg.doubt)
		s.device.segs, s.device.doubt = append(s.device.segs, part.segs...), cmp.Or(s.device.doubt, part.doubt)
	}
}

// complete sorts the parts, and reports whether each byte is in exactly one of them.
func (s *splitLV) complete() bool {
	slices.SortFunc(s.device.segs, func(a, b segment) int { return cmp.Compare(a.in, b.in) })
	return s.device.covers(s.size)
}
