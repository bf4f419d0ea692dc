package codec

import (
	"maps"

	"github.com/weirstor/weir/intercept/ident"
)

// lesson holds the updates to the Encoder's state from an epoch, or from one piece. They are applied when the epoch is
// committed.
type lesson struct {
	peaks    []peaks
	logged   []loggedItem
	spending []spending
	past     map[ident.VolumeID]*[numPass]past

	looseEnds map[ident.VolumeID][]looseEnd // for the whole epoch, not per piece
}

// peaks holds the fingerprints of sub-blocks of a volume, one for every step bytes starting at off. A fingerprint of 0 is
// not indexed.
type peaks struct {
	volume    ident.VolumeID
	off, step int64
	of        []uint64
}

// add appends the lesson of the next piece.
func (l *lesson) add(o *lesson) {
	l.peaks, l.spending = append(l.peaks, o.peaks...), append(l.spending, o.spending...)
	l.logged = append(l.logged, o.logged[:min(len(o.logged), inodeLogMax-len(l.logged))]...)
	if l.past == nil {
		l.past = o.past
		return
	}
	maps.Copy(l.past, o.past)
}

// Only one sub-block in this many is indexed. Incompressible content is seldom copied in parts, and Fast does not look
// for short copies.
const (
	rawLearned  = 16
	fastLearned = 4
)

// learn fingerprints the new content of leaf blocks for the index, taking one sub-block out of each group of every.
func (j *job) learn(v ident.VolumeID, off int64, content []byte, every int) {
	x := j.enc.index
	if x == nil {
		return
	}
	step := x.sub * every
	p := peaks{v, off, int64(step), make([]uint64, (len(content)+step-1)/step)}
	for i := range p.of {
		p.of[i], _ = peak(content[i*step:][:x.sub])
	}
	j.lesson.peaks = append(j.lesson.peaks, p)
}

// pastOf returns the job's copy of a volume's recent search statistics. A new volume starts with neutral values.
func (j *job) pastOf(v ident.VolumeID) *[numPass]past {
	p := j.lesson.past[v]
	if p == nil {
		p = &[numPass]past{{0.5, 0.5, 0.5}, {0.5, 0.5, 0.5}}
		if known := j.enc.past[v]; known != nil {
			*p = *known
		}
		j.lesson.past[v] = p
	}
	return p
}
