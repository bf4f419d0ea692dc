package codec

import (
	"maps"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
)

// stateUpdate holds the updates to the Encoder's state from an epoch, or from one piece. They are
// applied when the epoch is committed.
type stateUpdate struct {
	peaks    []peaks
	recent   []peaks // for index.recent
	logged   []loggedItem
	spending []spending
	hitRates map[ident.VolumeID]*[numPass]hitRates

	openStreams map[ident.VolumeID][]openStream // for the whole epoch, not per piece
}

// peaks holds the fingerprints of sub-blocks of a volume, one for every step bytes starting at off.
// A fingerprint of 0 is not indexed.
type peaks struct {
	volume    ident.VolumeID
	off, step int64
	of        []uint64
}

// add appends the updates of the next piece.
func (l *stateUpdate) add(o *stateUpdate) {
	l.peaks, l.spending = append(l.peaks, o.peaks...), append(l.spending, o.spending...)
	l.recent = append(l.recent, o.recent...)
	l.logged = append(l.logged, o.logged[:min(len(o.logged), inodeLogMax-len(l.logged))]...)
	if l.hitRates == nil {
		l.hitRates = o.hitRates
		return
	}
	maps.Copy(l.hitRates, o.hitRates)
}

// Only one sub-block in this many is indexed. Incompressible content is seldom copied in parts, and
// Fast does not look for short copies.
const (
	rawLearned  = 16
	fastLearned = 4
)

// hurriedStep is the distance in bytes between the indexed sub-blocks of content that is sent in a
// hurry, unless they are larger. Such content is often the first copy of a database, which later
// copies each of its pages alone.
const hurriedStep = 1 << 10

// learnHurried is learn for compressible content that is sent in a hurry. It leaves the index of
// recent content alone.
func (j *job) learnHurried(v ident.VolumeID, off int64, content []byte) {
	if x := j.enc.index; x != nil {
		j.update.peaks = append(j.update.peaks, peaksOf(v, off, content, x.sub, max(1, hurriedStep/x.sub)))
	}
}

// learn fingerprints the new content of leaf blocks for the index, taking one sub-block out of each
// group of every.
func (j *job) learn(v ident.VolumeID, off int64, content []byte, every int) {
	x := j.enc.index
	if x == nil {
		return
	}

	if every > 1 || !j.usesRecent() {
		j.update.peaks = append(j.update.peaks, peaksOf(v, off, content, x.sub, every))
		return
	}

	coarse := peaks{v, off, int64(x.sub), make([]uint64, 0, len(content)/x.sub)}
	fine := peaks{v, off, minSubBlock, make([]uint64, 0, len(content)/minSubBlock)}
	var backing [maxSubBlock / pickGroup]uint32
	for sub := range slices.Chunk(content, x.sub) { // both indexes use the same picks
		groups := groupMaxima(backing[:], sub)
		h, _ := peakOfGroups(sub, groups)
		coarse.of = append(coarse.of, h)
		for at := 0; at < len(sub); at += minSubBlock {
			h, _ = peakOfGroups(sub[at:at+minSubBlock], groups[at/pickGroup:])
			fine.of = append(fine.of, h)
		}
	}

	j.update.peaks = append(j.update.peaks, coarse)
	j.update.recent = append(j.update.recent, fine)
}

// peaksOf fingerprints one in every sub-blocks of content, which lies at off.
func peaksOf(v ident.VolumeID, off int64, content []byte, sub, every int) peaks {
	step := sub * every
	p := peaks{v, off, int64(step), make([]uint64, (len(content)+step-1)/step)}
	for i := range p.of {
		p.of[i], _ = peak(content[i*step:][:sub])
	}
	return p
}

// hitRatesOf returns the job's copy of a volume's recent search statistics. A new volume starts
// with neutral values.
func (j *job) hitRatesOf(v ident.VolumeID) *[numPass]hitRates {
	p := j.update.hitRates[v]
	if p == nil {
		p = &[numPass]hitRates{{0.5, 0.5, 0.5}, {0.5, 0.5, 0.5}}
		if known := j.enc.hitRates[v]; known != nil {
			*p = *known
		}
		j.update.hitRates[v] = p
	}
	return p
}
