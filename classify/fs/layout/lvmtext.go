package layout

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// lvmVG is a volume group as one of its physical volumes sees it.
type lvmVG struct {
	others    []string // visible logical volumes that are not linear
	split     []lvmLV  // linear logical volumes that are not on this physical volume alone
	id        string
	version   int64    // of the metadata
	merging   []string // logical volumes into which a snapshot is being merged
	snapshots []string // logical volumes that hold the changed blocks of a snapshot
	doubt     string   // why the extents may not be where the metadata says; a file system confirms its place, but an Image cannot
	name      string
	extent    int64 // bytes
	peStart   int64 // byte offset of the first physical extent
	self      string
	volumes   []lvmLV
	segments  int // number of segments parsed so far
}

// lvmLV is a logical volume all of whose segments are linear.
type lvmLV struct {
	name    string
	id      string // the UUIDs of the group and the volume, as the device mapper joins them
	extents int64
	segs    []lvmSegment // those on this physical volume
}

type lvmSegment struct{ in, n, out int64 } // in units of extents

// segmentsOf converts the segments of lv from extents to byte offsets on the physical volume.
func (vg *lvmVG) segmentsOf(lv lvmLV) []segment {
	var out []segment
	for _, s := range lv.segs {
		out = append(out, segment{s.in * vg.extent, s.n * vg.extent, vg.peStart + s.out*vg.extent})
	}
	return out
}

// deviceOf returns the part of lv that lies on the physical volume pv.
func (vg *lvmVG) deviceOf(lv lvmLV, pv *layer) *layer {
	d := pv.within(vg.segmentsOf(lv))
	double := func(s string) string { return strings.ReplaceAll(s, "-", "--") }
	d.alias, d.id = "by-id/dm-name-"+double(vg.name)+"-"+double(lv.name), "by-id/dm-uuid-LVM-"+lv.id
	return d
}

// parseVG parses the text metadata of a volume group. The result's volumes are the linear logical
// volumes that lie entirely on the physical volume with this UUID. Invalid text yields an empty
// group.
func parseVG(text []byte, uuid string) *lvmVG {
	root := parseLVM(string(text))
	vg := &lvmVG{}
	for _, n := range root.sections {
		if n.section("physical_volumes") == nil {
			continue
		}

		vg.name, vg.id, vg.version = n.name, n.text("id"), n.number("seqno")
		vg.extent = n.number("extent_size") * 512

		for _, pv := range n.section("physical_volumes").sections {
			if strings.ReplaceAll(pv.text("id"), "-", "") == uuid {
				vg.self, vg.peStart = pv.name, pv.number("pe_start")*512
			}
		}

		if vg.self == "" || vg.extent <= 0 || vg.extent > 1<<40 || vg.peStart < 0 {
			return vg
		}

		if lvs := n.section("logical_volumes"); lvs != nil {
			vg.merging = mergeTargets(lvs)
			vg.snapshots = snapshotStores(lvs)
			for _, lv := range lvs.sections {
				vg.addLV(lv)
			}
		}
	}

	return vg
}

// mergeTargets returns the origins of the snapshots that are being merged
// (lib/snapshot/snapshot.c). Until the merge ends, part of an origin's content is in its snapshot.
func mergeTargets(lvs *lvmNode) (origins []string) {
	for _, lv := range lvs.sections {
		for _, s := range lv.sections {
			if s.text("merging_store") != "" && len(origins) < maxLayers {
				origins = append(origins, s.text("origin"))
			}
		}
	}
	return origins
}

// snapshotStores returns the logical volumes in which snapshots keep their blocks. Their own
// segments look linear.
func snapshotStores(lvs *lvmNode) (stores []string) {
	for _, lv := range lvs.sections {
		for _, s := range lv.sections {
			if name := cmp.Or(s.text("cow_store"), s.text("merging_store")); name != "" && len(stores) < maxLVMSegments {
				stores = append(stores, name)
			}
		}
	}
	return stores
}

// addLV adds a visible logical volume to vg.volumes, vg.split or vg.others. A hidden one is skipped
// because it is part of another: the data of a thin pool, or the origin of a cache that holds newer
// blocks.
func (vg *lvmVG) addLV(n *lvmNode) {
	if status := n.lists["status"]; status != nil && !slices.Contains(status, "VISIBLE") || slices.Contains(vg.merging, n.name) {
		return
	}
	switch lv, ok := vg.linear(n); {
	case !ok:
		vg.others = append(vg.others, n.name)
	case len(lv.segs) < len(n.sections):
		vg.split = append(vg.split, lv)
	default:
		vg.volumes = append(vg.volumes, lv)
	}
}

// lvmStatusKnown lists the status flags with which a logical volume's segments still describe its
// content.
var lvmStatusKnown = []string{"READ", "WRITE", "WRITE_LOCKED", "VISIBLE", "FIXED_MINOR"}

func (vg *lvmVG) linear(n *lvmNode) (lvmLV, bool) {
	lv := lvmLV{name: n.name, id: strings.ReplaceAll(vg.id+n.text("id"), "-", "")}
	for _, s := range n.sections {
		list := s.lists["stripes"]
		vg.segments++
		if s.text("type") != "striped" || s.number("stripe_count") != 1 || len(list) != 2 || vg.segments > maxLVMSegments {
			return lv, false
		}

		out, err := strconv.ParseInt(list[1], 10, 64)
		seg := lvmSegment{s.number("start_extent"), s.number("extent_count"), out}
		room := int64(1<<61) / vg.extent
		if err != nil || out < 0 || seg.in < 0 || seg.n <= 0 || out > room || seg.in > room || seg.n > room {
			return lv, false
		}

		lv.extents = max(lv.extents, seg.in+seg.n)
		if list[0] == vg.self {
			lv.segs = append(lv.segs, seg)
		}
	}

	unknown := slices.ContainsFunc(n.lists["status"], func(word string) bool { return !slices.Contains(lvmStatusKnown, word) })
	return lv, lv.extents > 0 && !unknown
}

// lvmNode is a section of LVM's text format: name { key = value … subsections }.
type lvmNode struct {
	name     string
	values   map[string]string
	lists    map[string][]string
	sections []*lvmNode
}

func (n *lvmNode) section(name string) *lvmNode {
	for _, s := range n.sections {
		if s.name == name {
			return s
		}
	}
	return nil
}

func (n *lvmNode) text(key string) string { return n.values[key] }

// number returns the value of key, or -1 if it is not a number.
func (n *lvmNode) number(key string) int64 {
	v, err := strconv.ParseInt(n.values[key], 10, 64)
	if err != nil {
		return -1
	}
	return v
}

// maxLVMDepth bounds nested sections.
const maxLVMDepth = 16

// parseLVM parses LVM's text format, as far as the text is valid.
func parseLVM(text string) *lvmNode {
	t := &lvmTokens{text: text}
	return t.section("", 0)
}

// lvmTokens splits the text into words, quoted strings and the punctuation { } [ ] = ,
type lvmTokens struct {
	text string
	at   int
}

// next returns the next token, or "" at the end. For a quoted string, it removes the quotes and
// sets quoted.
func (t *lvmTokens) next() (token string, quoted bool) {
	t.skip()
	if t.at >= len(t.text) {
		return "", false
	}

	switch c := t.text[t.at]; {
	case c == '"':
		return t.quoted(), true
	case strings.IndexByte("{}[]=,", c) >= 0:
		t.at++
		return string(c), false
	}

	start := t.at
	for t.at < len(t.text) && strings.IndexByte("{}[]=,#\" \t\r\n\x00", t.text[t.at]) < 0 {
		t.at++
	}

	if t.at == start {
		t.at = len(t.text) // an unexpected byte ends the text
		return "", false
	}

	return t.text[start:t.at], false
}

// skip advances past white space and comments.
func (t *lvmTokens) skip() {
	for t.at < len(t.text) {
		switch c := t.text[t.at]; {
		case c == '#':
			end := strings.IndexByte(t.text[t.at:], '\n')
			if end < 0 {
				t.at = len(t.text)
				return
			}
			t.at += end
		case c == ' ' || c == '\t' || c == '\r' || c == '\n':
			t.at++
		default:
			return
		}
	}
}

func (t *lvmTokens) quoted() string {
	t.at++
	var out strings.Builder
	for t.at < len(t.text) && t.text[t.at] != '"' {
		if t.text[t.at] == '\\' && t.at+1 < len(t.text) {
			t.at++
		}
		out.WriteByte(t.text[t.at])
		t.at++
	}
	t.at++
	return out.String()
}

// section reads up to the closing brace.
func (t *lvmTokens) section(name string, depth int) *lvmNode {
	n := &lvmNode{name: name, values: map[string]string{}, lists: map[string][]string{}}
	for {
		key, quoted := t.next()
		if key == "" && !quoted || key == "}" || depth > maxLVMDepth {
			return n
		}

		switch sign, _ := t.next(); sign {
		case "{":
			n.sections = append(n.sections, t.section(key, depth+1))
		case "=":
			v, quoted := t.next()
			if v == "[" && !quoted {
				n.lists[key] = t.list()
			} else {
				n.values[key] = v
			}
		default:
			return n
		}
	}
}

func (t *lvmTokens) list() []string {
	var out []string
	for {
		v, quoted := t.next()
		switch {
		case v == "]" && !quoted, v == "" && !quoted:
			return out
		case v == "," && !quoted:
		default:
			out = append(out, v)
		}
	}
}
