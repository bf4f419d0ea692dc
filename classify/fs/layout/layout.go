package layout

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/ext4"
	"github.com/weirstor/weir/classify/fs/ntfs"
	"github.com/weirstor/weir/classify/fs/xfs"
)

// These limits stop the search in layers that are crafted to contain themselves. They bound the
// nesting depth (volume, partition, a VM's logical volume, its partition, its own logical volume),
// the number of layers examined, and the segments of one layer. Anything beyond them is ignored.
const (
	maxDepth    = 5
	maxLayers   = 1024
	maxSegments = 1 << 16
)

// Layout lists the file systems and other content found on a volume.
type Layout struct {
	Systems    []Found
	Unread     []Unreadable // filled by Survey, and by Find with replay
	Images     []*Image     // the logical volumes; filled by Find with replay
	names      []string
	add        func(off, n int64, kind fs.Region)
	replay     bool
	listUnread bool
	layers     int                 // number of layers examined so far
	text       int64               // bytes of LVM metadata read so far
	disk       int                 // index of the disk that is being searched
	split      map[string]*splitLV // by lvmLV.id; only FindOnDisks joins logical volumes
}

// Found is a file system together with its location on the volume.
type Found struct {
	fs.FileSystem
	Label    string    // location, such as "partition 2" or "partition 3: lvm vg0/root"; "" for the whole volume
	Disk     int       // index of the first disk that it lies on, for FindOnDisks
	Mirrored bool      // it lies on a member of an MD array
	Replayed fs.Replay // result of the journal replay
	View     fs.View   // content as a mount would see it, addressed by file system offsets
	on       *layer
	beside   bool // its volume group has logical volumes that are not linear
}

// DeviceLinks returns the paths below /dev/disk that Linux gives to the file system's partition or
// logical volume.
func (s Found) DeviceLinks() []string { return []string{s.on.alias, s.on.id} }

// OnVolume maps the n bytes at offset off of the file system to the volume. It calls f with the
// file system offset, volume offset and length of each piece.
func (s Found) OnVolume(off, n int64, f func(in, out, n int64)) {
	s.on.each(off, n, func(in, out, n int64) bool {
		f(in, out, n)
		return true
	})
}

// Regions is like fs.FileSystem.Regions, but reports volume offsets.
func (s Found) Regions(fuel *fs.ReadBudget, add func(off, n int64, kind fs.Region)) error {
	return s.FileSystem.Regions(fuel, func(off, n int64, kind fs.Region) {
		s.OnVolume(off, n, func(_, out, n int64) { add(out, n, kind) })
	})
}

// Find locates the file systems on a volume of size bytes. add, which may be nil, is called for
// partition tables and the metadata of volume managers. Invalid structures only reduce what is
// found; an error always comes from reading r.
//
// With replay, the result is fit for reading files: the journals of ext4 and XFS are applied, and
// only file systems with a confirmed layout are opened. Without it, the result is a cheap guess for
// classifying writes.
func Find(r fs.View, size int64, replay bool, add func(off, n int64, kind fs.Region)) (*Layout, error) {
	return (&Layout{add: add, replay: replay, listUnread: replay}).find(r, size)
}

// Survey is Find without replay, but it lists in Unreadable everything that is recognized and
// cannot be opened. Systems also has the file systems whose layout is not confirmed, and their
// Unused method gives the reason.
func Survey(r fs.View, size int64) (*Layout, error) {
	return (&Layout{listUnread: true}).find(r, size)
}

func (l *Layout) find(r fs.View, size int64) (*Layout, error) {
	if l.add == nil {
		l.add = func(int64, int64, fs.Region) {}
	}
	if err := l.probe(whole(r, 0, size), "", 0); err != nil {
		return nil, err
	}
	return l, nil
}

// Name summarizes the layout for the user, such as "ext4" or "gpt: ext4, xfs". It returns "" if
// nothing was found.
func (l *Layout) Name() string { return strings.Join(l.names, ", ") }

// unreadMark follows the name of content that Weir cannot read.
const unreadMark = " (not read)"

// PlainName is Name without the marks of unread content.
func (l *Layout) PlainName() string { return strings.ReplaceAll(l.Name(), unreadMark, "") }

// probe searches one device for a file system, an array member, a physical volume or a partition
// table, in that order.
func (l *Layout) probe(on *layer, label string, depth int) error {
	if depth >= maxDepth || l.layers == maxLayers {
		return nil
	}

	l.layers++
	found, err := l.system(on, label)
	if found || err != nil {
		return err
	}

	for _, into := range []func(*layer, string, int) (bool, error){l.array, l.physical, l.partitions} {
		if found, err := into(on, label, depth); found || err != nil {
			return err
		}
	}

	return l.identify(on, label)
}

// system opens the file system at the start of a device, and reports whether there is one.
func (l *Layout) system(on *layer, label string) (bool, error) {
	size := on.size()
	for _, open := range []func(fs.View, int64) (fs.FileSystem, fs.View, fs.Replay, error){l.openExt4, l.openXFS, l.openNTFS} {
		f, view, replayed, err := open(on, size)
		if f == nil && err == nil {
			continue
		}

		s, why := Found{FileSystem: f, Label: label, Disk: l.disk, Replayed: replayed, View: view, on: on}, ""
		if err == nil && l.replay {
			why, err = s.unconfirmed()
		}

		switch {
		case err != nil:
			return false, wrap(err, "file system", label)
		case why != "":
			l.addUnreadable(Unreadable{f.Kind(), label, why})
		default:
			l.Systems, l.names = append(l.Systems, s), append(l.names, f.Kind())
		}

		return true, nil
	}

	return false, nil
}

func (l *Layout) openExt4(r fs.View, size int64) (fs.FileSystem, fs.View, fs.Replay, error) {
	f, err := ext4.Open(r, size)
	if f == nil || err != nil || !l.replay {
		return orNil(f), r, fs.Replay{}, err
	}

	over, replay, err := f.Replayed()
	if err != nil || replay.Blocks == 0 {
		return f, r, replay, err
	}
	if again, err := ext4.Open(over, size); again != nil || err != nil {
		return orNil(again), over, replay, err
	}
	return f, r, fs.Replay{Cut: "its journal is damaged"}, nil
}

func (l *Layout) openXFS(r fs.View, size int64) (fs.FileSystem, fs.View, fs.Replay, error) {
	f, err := xfs.Open(r, size)
	if f == nil || err != nil || !l.replay {
		return orNil(f), r, fs.Replay{}, err
	}

	over, replay, err := f.Replayed()
	if err != nil || replay.Blocks == 0 {
		return f, r, replay, err
	}
	if again, err := xfs.Open(over, size); again != nil || err != nil {
		return orNil(again), over, replay, err
	}
	return f, r, fs.Replay{Cut: "its journal is damaged"}, nil
}

func (l *Layout) openNTFS(r fs.View, size int64) (fs.FileSystem, fs.View, fs.Replay, error) {
	f, err := ntfs.Open(r, size)
	if f == nil || err != nil || !l.replay {
		return orNil(f), r, fs.Replay{}, err
	}
	replay, err := f.Replay()
	return f, r, replay, err
}

// orNil converts f to the interface type, so that a nil pointer becomes a nil interface.
func orNil[T any, P interface {
	*T
	fs.FileSystem
}](f P) fs.FileSystem {
	if f == nil {
		return nil
	}
	return f
}

// partitions searches each partition of the device, and reports whether there is a partition table.
func (l *Layout) partitions(on *layer, label string, depth int) (bool, error) {
	table, parts, err := readPartitions(on, on.size(), func(off, n int64, kind fs.Region) { l.report(on, off, n, kind) })
	if err != nil || table == "" {
		return false, wrap(err, "partition table", label)
	}

	on.partitioned = true
	before := len(l.names)

	for _, p := range parts {
		in, name, known := on.within([]segment{{0, p.len, p.off}}), join(label, fmt.Sprintf("partition %d", p.number)), len(l.names)
		in.doubt, in.alias, in.id = cmp.Or(in.doubt, p.whyUntrusted(parts)), "by-partlabel/"+p.name, "by-partuuid/"+p.uuid
		if err := l.probe(in, name, depth+1); err != nil {
			return true, err
		}
		if known == len(l.names) && containerTypes[p.kind] != "" {
			l.addUnreadable(Unreadable{"container", name, in.doubt})
		}
	}

	l.prefix(table, before)
	return true, nil
}

// prefix puts the container's name in front of the names from index before onward, or appends it if
// there are none.
func (l *Layout) prefix(container string, before int) {
	if before == len(l.names) {
		l.names = append(l.names, container)
		return
	}
	l.names[before] = container + ": " + l.names[before]
}

// report passes a metadata range of a layer to l.add, in volume offsets.
func (l *Layout) report(on *layer, off, n int64, kind fs.Region) {
	if off < 0 || n <= 0 {
		return
	}
	on.each(off, n, func(_, out, n int64) bool {
		l.add(out, n, kind)
		return true
	})
}

func wrap(err error, what, label string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s of %s: %w", what, or(label, "the whole volume"), err)
}

func or(s, other string) string {
	if s == "" {
		return other
	}
	return s
}

func join(label, part string) string {
	if label == "" {
		return part
	}
	return label + ": " + part
}
