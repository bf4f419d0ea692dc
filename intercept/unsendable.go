package intercept

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"sync"

	"github.com/weirstor/weir/target"
)

// An epoch cannot be committed while its new content is damaged in a way that Salvage does not get
// past. Returned epochs are normally merged with later ones, so replication continues once a host
// has overwritten the damage. That does not happen if the epoch must end where it does, as at a
// named point. The outbox then skips that point.

// failedReads collects the damaged ranges that reads of a view have met. It is safe for concurrent
// use.
type failedReads struct {
	mu     sync.Mutex
	ranges []target.Range
}

const failedReadsMax = 64

// note records the range of err if it reports damage.
func (f *failedReads) note(err error) {
	var medium *target.MediumError
	if !errors.As(err, &medium) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.ranges) == failedReadsMax { // the latest failures are those that ended the packaging
		f.ranges = f.ranges[1:]
	}
	f.ranges = append(f.ranges, target.Range{Off: medium.Off, Len: medium.Len})
}

func (f *failedReads) take() []target.Range {
	f.mu.Lock()
	defer f.mu.Unlock()
	list := f.ranges
	f.ranges = nil
	return list
}

// skipIfUnsendable gives up the end of e, which is not released yet, if e cannot be sent but a
// later epoch may be.
func (o *outbox) skipIfUnsendable(e *Epoch) {
	for i := range e.vols {
		if !o.damagedAndOverwritten(&e.vols[i]) || !o.stacks.skip(e.end) {
			continue
		}
		if e.name != "" {
			o.shadows.dir.damage.repaired(o.shadows.dir.path, fmt.Sprintf("snapshot %q was dropped, because part of its content of "+
				"volume %s is lost; the volume's current content is not affected", e.name, e.vols[i].Name))
		}
		if err := o.sealer.sealEmpty(context.Background()); err != nil { // there must be a later end
			o.logger.Warn("cannot seal a new epoch after a damaged one", "err", err)
		}
		return
	}
}

// damagedAndOverwritten reports whether a range that the epoch must send is still unreadable at the
// epoch's end, and is readable in the current content of the volume.
func (o *outbox) damagedAndOverwritten(v *EpochVolume) bool {
	now := v.New.(*view)
	for _, r := range now.failed.take() {
		first := sort.Search(len(v.Extents), func(i int) bool { return v.Extents[i].Off+v.Extents[i].Len > r.Off })
		for _, x := range v.Extents[first:] {
			from, to := max(x.Off, r.Off), min(x.Off+x.Len, r.End())
			if from >= to {
				break
			}

			p := make([]byte, to-from)
			if !isDamage(now.ReadAt(p, from)) {
				continue
			}

			st := o.stacks.pin()
			err := o.content.read(st, now.base, p, from, nil)
			o.stacks.unpin(st)

			if err == nil {
				return true
			}

			o.shadows.dir.damage.suspect(now.base.number, from, to-from)
		}
	}

	return false
}
