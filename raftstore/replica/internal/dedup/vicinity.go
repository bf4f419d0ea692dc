package dedup

import (
	"errors"

	"github.com/weirstor/weir/raftstore/index"
)

// vicinity holds all anchors of the segments near the latest matches. Duplicates lie together, as
// in the clones of a template, so one match in a thin sample finds the data around it, and each
// later match extends the search.
//
// When the current generation is full, it replaces the previous one. Segments that still have
// matches are then loaded again.
type vicinity struct {
	segmentsMax       int // in one generation
	current, previous generation
}

// generation holds the anchors of some segments. Its maps are nil until the first is loaded.
type generation struct {
	anchors  anchorTable
	segments map[segment]bool
}

// limit sets the approximate number of anchors in both generations together.
func (v *vicinity) limit(anchors int) {
	v.segmentsMax = anchors / 2 / segmentAnchors
	if len(v.current.segments) > v.segmentsMax || len(v.previous.segments) > v.segmentsMax {
		v.current = generation{}
		v.previous = generation{}
	}
}

// update adds the anchors of a changed slot, if its segment is loaded.
func (v *vicinity) update(at anchor, s *index.Slot) {
	if v.current.segments[at.segment] {
		v.current.anchors.add(at, s, anchorMask)
	}
}

// load loads the segments around the matches, as they are at the newest points. It loads at most
// half a generation, which bounds the time of a query, and keeps scattered matches from displacing
// everything else.
func (v *vicinity) load(db *index.DB, newest volumeNumbers, matches []anchor) (err error) {
	r, err := db.NewReader()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, r.Close()) }()

	radius := uint32(v.segmentsMax/16 + 1) // 171 MiB if the node has one domain
	budget := v.segmentsMax / 2
	for _, match := range matches {
		for position := match.position - min(match.position, radius); position <= match.position+radius; position++ {
			at := anchor{segment{match.volume, position}, newest[match.volume]}
			if v.current.segments[at.segment] {
				continue
			}
			if budget--; budget < 0 {
				return nil
			}
			if err := v.loadSegment(r, at); err != nil {
				return err
			}
		}
	}
	return nil
}

func (v *vicinity) loadSegment(r *index.Reader, at anchor) error {
	if v.current.segments == nil || len(v.current.segments) >= v.segmentsMax {
		v.previous = v.current
		v.current = generation{anchorTable{}, map[segment]bool{}}
	}

	var content index.Slot
	for slot := range at.slots() {
		if _, err := r.Lookup(at.volume, slot, at.number, &content); err != nil {
			return err
		}
		v.current.anchors.add(at, &content, anchorMask)
	}

	v.current.segments[at.segment] = true
	return nil
}
