package codec

import (
	"maps"

	"github.com/weirstor/weir/intercept/ident"
)

// lesson is what an epoch, or a piece of it, teaches the Encoder once it is committed.
type lesson struct {
	peaks    []peaks
	logged   []loggedItem
	spending []spending
	past     map[ident.VolumeID]*[numPass]past

	looseEnds map[ident.VolumeID][]looseEnd // of the whole epoch
}

// peaks are what sub-blocks of a volume are known by, of one in every step bytes from off on; 0: there is nothing to look for.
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

// Of what content one sub-block in so many is learned: what nothing compresses is seldom copied in pieces, and Fast does not
// look for small ones.
const (
	rawLearned  = 16
	fastLearned = 4
)

// learn notes one in every sub-blocks of the new content of leaf blocks.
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

// pastOf is what searches brought to a volume lately. A volume that is new may go either way.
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
