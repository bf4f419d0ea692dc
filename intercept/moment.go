package intercept

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
)

// SealTogether seals the current epochs of several groups at the same instant, as named points with the same time. The points
// are consistent across the groups: if one includes a write, then every write to any of the groups that was acknowledged before
// that write was issued is included too. It returns the ends of the points, which are durable, and the longest time for which
// writes were blocked. After an error, the nonzero ends are still consistent. The errors are those of Seal.
func SealTogether(groups []*Group, name string) (ends []ident.Seq, held time.Duration, err error) {
	ends = make([]ident.Seq, len(groups))
	ordered := slices.Compact(slices.SortedFunc(slices.Values(groups), byID))
	if name == "" || len(name) > checkpoint.NameBytesMax || len(groups) == 0 || len(ordered) < len(groups) {
		return ends, 0, fmt.Errorf("point %q of %d groups, %d different ones: %w", name, len(groups), len(ordered), ErrArgument)
	}
	if err := lockSealers(ordered, name); err != nil {
		return ends, 0, err
	}
	now, began := groups[0].sealer.now(), time.Now()
	for _, g := range groups {
		g.log.Pause()
	}
	// All logs are paused now, which fixes the instant. Each group resumes after its own seal, so that a group with a full log does
	// not delay the others.
	errs, waits := make([]error, len(groups)), make([]time.Duration, len(groups))
	var sealing sync.WaitGroup
	for i, g := range groups {
		sealing.Go(func() {
			ended, err := g.sealer.logSeal(name, now)
			g.log.Resume()
			waits[i] = time.Since(began)
			ends[i], errs[i] = g.sealer.finishLocked(ended, err)
			g.sealer.Unlock()
			if errs[i] == nil {
				errs[i] = g.log.Sync(ends[i])
			}
		})
	}
	sealing.Wait()
	return ends, slices.Max(waits), errors.Join(errs...)
}

// lockSealers locks the sealers of all groups. If one of them cannot create a named point, it leaves none locked.
func lockSealers(groups []*Group, name string) error {
	for i, g := range groups {
		g.sealer.Lock()
		if err := g.sealer.readyLocked(name); err != nil {
			for _, locked := range groups[:i+1] {
				locked.sealer.Unlock()
			}
			return err
		}
	}
	return nil
}
