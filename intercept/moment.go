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

// SealTogether ends the current epochs of groups at one moment, as named points with the same time: if a write is in one of them, so is each
// write to any of the groups that was acknowledged before it was made. It returns their ends, which are durable, and the longest that writes
// were held. After an error the ends that are not 0 are still of one moment. Errors as of Seal.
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
	// This is the moment. Each group goes on after its own seal, so that one with a full log keeps no other waiting.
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

// lockSealers locks the sealers of all groups, or of none if one of them can make no named point.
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
