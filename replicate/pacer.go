package replicate

import (
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

// burstMin is the size from which on an epoch tells what limits replication, and a backlog is a burst, bytes.
const burstMin = 32 << 20

// pacer chooses the effort for the epochs of a burst by what the last large one waited for. Used by the goroutine of Run.
type pacer struct {
	pace  codec.Pace
	burst int64 // bytes of the burst that are committed; 0: there is none
}

// effort is how an epoch is packaged. It stays with the epoch, so that packs made anew after a break are those that were sent.
type effort struct {
	pace    codec.Pace
	bytes   int64 // of the epoch
	backlog int64 // that waits after it
	beside  int64 // of its burst, before and after it
}

// choose returns the effort for an epoch of so many bytes. slow: packaging has been the limit for a long time, whatever the size of epochs.
func (p *pacer) choose(bytes, backlog int64, slow bool) effort {
	e := effort{bytes: bytes, backlog: backlog}
	switch {
	case bytes >= burstMin && (backlog >= burstMin || p.burst > 0):
		e.pace, e.beside = p.pace, p.burst+backlog
	case slow:
		e.pace = codec.Hurried
	}
	return e
}

// committed learns from where the time of an epoch went. Hurried takes about a third of the time for a third more bytes, hence the distance
// between the bounds.
func (p *pacer) committed(e effort, t stages.Times) {
	if p.burst += e.bytes; e.backlog < burstMin {
		p.burst = 0
	}
	switch link, packaging := t[stages.Link], t[stages.Packaging]; {
	case e.bytes < burstMin:
	case link < packaging/2:
		p.pace = codec.Hurried
	case link > 3*packaging, link > packaging && e.pace != codec.Hurried:
		p.pace = codec.Thrifty
	}
}

// dataBytes is how much the volumes of an epoch have to package, zeroes aside.
func dataBytes(volumes []intercept.EpochVolume) (n int64) {
	for i := range volumes {
		for _, x := range volumes[i].Extents {
			if !x.Zero {
				n += x.Len
			}
		}
	}
	return n
}

// backlog is about how many bytes wait after an epoch of so many: sealed, or left of first syncs.
func backlog(g *intercept.Group, e *intercept.Epoch, bytes int64) int64 {
	var left int64
	for _, v := range g.Volumes() {
		f, _ := v.FirstSync()
		left += f.Left
	}
	return max(0, g.Pending().Bytes-hostBytes(e)) + max(0, left-bytes)
}
