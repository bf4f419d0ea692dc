package replicate

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/stages"
)

// transitRateAfter is how long an epoch must have been under way before its rate is reported. The
// duration of the earlier epochs describes a shorter one better.
const transitRateAfter = 3 * time.Second

// A stored pack is charged one more byte on the link for each overheadShare of its bytes. Framing,
// other calls and repeated uploads then cause no lasting error.
const overheadShare = 32

// transit estimates how much of the epochs in flight has reached the provider. On a slow link, one
// epoch takes minutes, and its commit would be the only sign of progress. It is safe for concurrent
// use.
type transit struct {
	carried func() int64 // see Options.Carried; may be nil
	meter   *stages.Meter

	mu     sync.Mutex
	epochs []*epochTransit // the current epoch, and the one ahead of it or the committed one before it
	packs  []packTransit   // made and not yet stored, oldest first
	mark   int64           // carried when the oldest of packs began to cross, roughly
}

// epochTransit is the progress of one epoch. transit.mu guards the fields that change.
type epochTransit struct {
	transit   *transit
	end       ident.Seq
	dataBytes int64
	began     time.Time

	packaged  float64 // the fraction of the epoch that is in packs
	linkBytes int64   // of those packs
	stored    float64 // the fraction whose packs the provider has acknowledged
	shown     float64 // the highest result of progress
}

type packTransit struct {
	epoch     *epochTransit
	id        pack.ID
	linkBytes int64   // without the deduplicated blocks
	fraction  float64 // of the epoch
}

// begin records that an epoch is being packaged. ahead means that the previous one is in flight too.
func (t *transit) begin(end ident.Seq, dataBytes int64, ahead bool) *epochTransit {
	t.mu.Lock()
	defer t.mu.Unlock()

	var kept []*epochTransit
	if n := len(t.epochs); ahead && n > 0 {
		kept = append(kept, t.epochs[n-1])
	}
	t.packs = slices.DeleteFunc(t.packs, func(p packTransit) bool { return !slices.Contains(kept, p.epoch) })

	e := &epochTransit{transit: t, end: end, dataBytes: dataBytes, began: time.Now()}
	t.epochs = append(kept, e)
	return e
}

func (t *transit) carriedBytes() int64 {
	if t.carried == nil {
		return 0
	}
	return t.carried()
}

// packMade records a pack, and the fraction of the epoch that is now packaged.
func (e *epochTransit) packMade(p pack.Pack, packaged float64) {
	made := packTransit{epoch: e, id: p.ID, linkBytes: linkBytesOf(p)}

	t := e.transit
	t.mu.Lock()
	defer t.mu.Unlock()

	if len(t.packs) == 0 {
		t.mark = t.carriedBytes()
	}
	made.fraction = max(packaged-e.packaged, 0)
	e.packaged += made.fraction
	e.linkBytes += made.linkBytes
	t.packs = append(t.packs, made)
}

// packStored records that the provider has a pack. The later packs have crossed in part by then.
func (e *epochTransit) packStored(id pack.ID) {
	t := e.transit
	t.mu.Lock()
	defer t.mu.Unlock()

	if i := slices.IndexFunc(t.packs, func(p packTransit) bool { return p.epoch == e && p.id == id }); i >= 0 {
		e.stored += t.packs[i].fraction
		size := t.packs[i].linkBytes
		t.mark = min(t.mark+size+size/overheadShare, t.carriedBytes())
		t.packs = slices.Delete(t.packs, i, i+1)
	}
}

// progress returns the epoch's progress. Packs cross the link in the order in which they were made.
func (e *epochTransit) progress() intercept.Transfer {
	t := e.transit
	linkRate := t.meter.Reading().UnderWay.LinkRate
	t.mu.Lock()
	defer t.mu.Unlock()

	done, carried := e.stored, t.carriedBytes()-t.mark
	for _, p := range t.packs {
		part := max(min(carried, p.linkBytes), 0)
		carried -= part
		if p.epoch == e && part > 0 {
			done += p.fraction * float64(part) / float64(p.linkBytes)
		}
	}

	e.shown = max(e.shown, min(done, 1))
	out := intercept.Transfer{Done: e.shown}
	if e.linkBytes > 0 && time.Since(e.began) >= transitRateAfter {
		out.PerSecond = linkRate * e.packaged / float64(e.linkBytes)
	}
	return out
}

// Crossed estimates how many bytes of the hosts' uncommitted writes have reached the provider, and
// how many more do so in each second. The rate is 0 if it is not known. It is safe for concurrent
// use.
func (s *Shipper) Crossed() (bytes int64, perSecond float64) {
	t, committed := &s.share.transit, s.opt.Group.Ledger().Committed.End
	t.mu.Lock()
	epochs := t.epochs
	t.mu.Unlock()

	for _, e := range epochs {
		if e.end > committed {
			p := e.progress()
			bytes += int64(p.Done * float64(e.dataBytes))
			perSecond = cmp.Or(perSecond, p.PerSecond*float64(e.dataBytes))
		}
	}
	return bytes, perSecond
}
