package layout

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// Set is storage that can span disks: an MD array, an LVM volume group or a Btrfs file system.
type Set struct {
	Title    string   // such as `volume group "vg0"`
	Disks    []string // the names of the disks that have a member
	Broken   []string // the titles of its contents of which these disks have only a part
	Degraded bool     // it is a mirror that lacks a member, but no data
}

// FindSets lists the sets that have members on the disks of a machine, in their partitions, or in
// their mirrors. It reads only the headers. It cannot see into encrypted, cached or striped
// devices, so it reports nothing as broken that one of them could complete. An error comes from
// reading a disk.
func FindSets(disks []Disk) ([]Set, error) {
	f := setFinder{lvm: Layout{add: func(int64, int64, fs.Region) {}}}
	for _, d := range disks {
		f.disk = d.Name
		if err := f.probe(whole(d, 0, d.Size), 0); err != nil {
			return nil, fmt.Errorf("reading the layout of %s: %w", d.Name, err)
		}
	}

	var sets []Set
	for _, s := range f.sets {
		if s.vg != nil {
			f.completeVG(s)
		} else if uint64(len(s.members)) < s.needed {
			s.Broken = []string{s.Title}
		}

		if (f.opaque && !s.array) || f.layers == maxLayers {
			s.Broken = nil
		}

		s.Degraded = uint64(len(s.members)) < s.mirrors
		slices.Sort(s.Disks)
		s.Disks = slices.Compact(s.Disks)
		sets = append(sets, s.Set)
	}

	return sets, nil
}

// setFinder is the state of FindSets.
type setFinder struct {
	disk   string // that is being searched
	layers int
	opaque bool // some device may hide a member
	sets   []*foundSet
	pvs    []foundPV
	lvm    Layout // limits the metadata that is read
}

type foundPV struct{ uuid, disk string }

// foundSet collects the members of a set. The member with the newest metadata describes it.
type foundSet struct {
	Set
	id      string
	version uint64
	members map[uint64]bool
	needed  uint64 // members without which data is missing
	mirrors uint64 // members of a complete RAID 1
	array   bool
	vg      *lvmNode
}

// note adds the present disk to a set, and reports whether its metadata is the newest so far.
func (f *setFinder) note(id string, member, version uint64) (s *foundSet, newest bool) {
	i := slices.IndexFunc(f.sets, func(s *foundSet) bool { return s.id == id })
	if i < 0 {
		i = len(f.sets)
		f.sets = append(f.sets, &foundSet{id: id, members: map[uint64]bool{}})
	}
	s = f.sets[i]
	s.Disks = append(s.Disks, f.disk)
	s.members[member] = true
	s.version = max(s.version, version)
	return s, s.version == version
}

// opaqueSignatures identify the devices whose content is not searched.
var opaqueSignatures = []signature{
	{off: 0, magic: "LUKS\xba\xbe"},
	{off: 4096 + 24, magic: "\xc6\x85\x73\xf6\x4e\x1a\x45\xca"}, // bcache
	{off: 0, magic: "dmvdo001"},
}

func (f *setFinder) probe(on *layer, depth int) error {
	if depth == maxDepth || f.layers == maxLayers {
		return nil
	}

	f.layers++
	on, err := f.arrayData(on)
	if on == nil || err != nil {
		return err
	}

	for _, s := range opaqueSignatures {
		if is, err := s.on(on); is || err != nil {
			f.opaque = true
			return err
		}
	}

	if found, err := f.physicalVolume(on); found || err != nil {
		return err
	}

	_, parts, err := readPartitions(on, on.size(), f.lvm.add)
	if err != nil {
		return err
	}
	if len(parts) == 0 {
		return f.btrfs(on)
	}

	for _, p := range parts {
		if err := f.probe(on.within([]segment{{0, p.len, p.off}}), depth+1); err != nil {
			return err
		}
	}

	return nil
}

// mdHeader is what the superblock of a member says about its array.
type mdHeader struct {
	uuid                  []byte
	level                 int32
	disks, member, events uint64
	data                  segment // empty unless the member has all the data
	trailing              bool    // such a superblock outlives the array when the device is formatted
}

// readMDHeader returns nil if the device has no superblock of version 1.2, 1.1, 1.0 or 0.90.
func readMDHeader(on *layer) (*mdHeader, error) {
	le, size := binary.LittleEndian, on.size()
	oldPlace := size&^(64<<10-1) - 64<<10
	for _, at := range []int64{4096, 0, (size/512 - 16) &^ 7 * 512, oldPlace} {
		if at < 0 {
			continue
		}

		sb := make([]byte, 4096)
		if err := on.ReadAt(sb, at); err != nil {
			return nil, err
		}

		word := func(off int) uint64 { return uint64(le.Uint32(sb[off:])) }
		switch {
		case word(0) != mdMagic:
		case word(4) == 1 && le.Uint64(sb[144:])*512 == uint64(at):
			off, n, _ := parseMD(sb, at, size)
			return &mdHeader{
				uuid:     sb[16:32],
				level:    int32(word(72)),
				disks:    word(92),
				member:   word(160),
				events:   le.Uint64(sb[200:]),
				data:     segment{0, n, off},
				trailing: at > 4096,
			}, nil
		case word(4) == 0 && at == oldPlace:
			return &mdHeader{
				uuid:     slices.Concat(sb[20:24], sb[52:64]),
				level:    int32(word(28)),
				disks:    word(40),
				member:   word(3968),
				trailing: true,
			}, nil
		}
	}

	return nil, nil
}

// needed returns the smallest number of members that can have all the data.
func (h *mdHeader) needed() uint64 {
	switch h.level {
	case 1:
		return 1
	case 4, 5:
		return max(h.disks, 1) - 1
	case 6:
		return max(h.disks, 2) - 2
	case 10:
		return h.disks / 2
	}
	return h.disks
}

// arrayData notes a member of an MD array. It returns the part of the device that can be searched
// further, or nil.
func (f *setFinder) arrayData(on *layer) (*layer, error) {
	h, err := readMDHeader(on)
	if h == nil {
		return on, err
	}

	if s, newest := f.note("md"+string(h.uuid), h.member, h.events); newest {
		s.Title = fmt.Sprintf("RAID array %x", h.uuid[:4])
		s.array = true
		if h.level == 1 {
			s.mirrors = h.disks
		}
		if !h.trailing {
			s.needed = h.needed()
		}
	}

	f.opaque = f.opaque || h.level != 1
	switch {
	case h.trailing:
		return on, nil
	case h.data.n == 0:
		f.opaque = true
		return nil, nil
	}

	return on.within([]segment{h.data}), nil
}

// btrfs notes a device of a Btrfs file system (include/uapi/linux/btrfs_tree.h, struct
// btrfs_super_block). Even a mirrored one is not mounted by default while a device is missing.
func (f *setFinder) btrfs(on *layer) error {
	var sb [512]byte
	if err := on.ReadAt(sb[:], 64<<10); err != nil || string(sb[64:72]) != "_BHRfS_M" {
		return err
	}
	le, uuid := binary.LittleEndian, sb[32:48]
	if s, newest := f.note("btrfs"+string(uuid), le.Uint64(sb[201:]), le.Uint64(sb[72:])); newest {
		s.Title = fmt.Sprintf("Btrfs file system %x", uuid[:4])
		s.needed = le.Uint64(sb[136:])
	}
	return nil
}

// physicalVolume notes a physical volume, and reports whether the device is one. It need not have a
// copy of its group's metadata.
func (f *setFinder) physicalVolume(on *layer) (bool, error) {
	pv, err := findPV(on)
	if pv == nil {
		return false, err
	}

	f.pvs = append(f.pvs, foundPV{pv.uuid, f.disk})

	text, err := f.lvm.metadata(on, pv)
	for _, vg := range parseLVM(string(text)).sections {
		if vg.section("physical_volumes") == nil {
			continue
		}
		if s, newest := f.note("lvm"+vg.text("id"), 0, uint64(max(vg.number("seqno"), 0))); newest {
			s.Title = fmt.Sprintf("volume group %.64q", vg.name)
			s.vg = vg
		}
		break
	}

	return true, err
}

// presence says where the extents of a logical volume are.
type presence uint8

const (
	someHere presence = 1 << iota
	someMissing
)

// completeVG finds the disks and the broken logical volumes of a group. One that lies wholly on
// other disks was left out on purpose.
func (f *setFinder) completeVG(s *foundSet) {
	w := lvWalk{pvs: map[string]presence{}, lvs: map[string]*lvmNode{}, known: map[string]presence{}}
	disksOf := map[string][]string{}
	for _, pv := range f.pvs {
		disksOf[pv.uuid] = append(disksOf[pv.uuid], pv.disk)
	}

	s.Disks = nil

	for _, pv := range s.vg.section("physical_volumes").sections {
		uuid := strings.ReplaceAll(pv.text("id"), "-", "")
		w.pvs[pv.name] = someMissing
		if disks := disksOf[uuid]; disks != nil {
			w.pvs[pv.name] = someHere
			s.Disks = append(s.Disks, disks...)
			delete(disksOf, uuid)
		}
	}

	if all := s.vg.section("logical_volumes"); all != nil {
		for _, lv := range all.sections {
			w.lvs[lv.name] = lv
		}
	}

	for _, name := range slices.Sorted(maps.Keys(w.lvs)) {
		if slices.Contains(w.lvs[name].lists["status"], "VISIBLE") && w.volume(name, 0) == someHere|someMissing {
			s.Broken = append(s.Broken, fmt.Sprintf("logical volume %q", fmt.Sprintf("%.64s/%.64s", s.vg.name, name)))
		}
	}
}

// lvWalk follows logical volumes down to their physical volumes. All maps are by name.
type lvWalk struct {
	pvs, known map[string]presence
	lvs        map[string]*lvmNode
}

// lvmReferences are the keys with which the segments of thin, cached and VDO volumes name the
// logical volumes below them.
var lvmReferences = []string{"thin_pool", "pool", "metadata", "data", "cache_pool", "writecache", "origin", "vdo_pool"}

func (w lvWalk) volume(name string, depth int) presence {
	p, seen := w.known[name]
	if seen || w.lvs[name] == nil || depth > maxLVMDepth {
		return p
	}

	w.known[name] = 0 // ends a cycle
	for _, s := range w.lvs[name].sections {
		if s.text("type") != "snapshot" { // its origin does not depend on it
			p |= w.segment(s, depth+1)
		}
	}

	w.known[name] = p
	return p
}

func (w lvWalk) segment(s *lvmNode, depth int) (p presence) {
	for _, name := range s.lists["stripes"] {
		p |= w.pvs[name]
	}

	for _, key := range lvmReferences {
		p |= w.volume(s.text(key), depth)
	}

	mirrored := s.text("type") == "raid1" || s.text("type") == "mirror"
	for _, name := range slices.Concat(s.lists["raids"], s.lists["raid0_lvs"], s.lists["mirrors"]) {
		leg := w.volume(name, depth)
		if mirrored && leg == someHere && !strings.Contains(name, "_rmeta_") {
			return someHere
		}
		p |= leg
	}

	return p
}
