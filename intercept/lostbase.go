package intercept

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/wal"
)

// errUnsentLost means that a missing base held blocks that the provider does not have.
var errUnsentLost = errors.New("it held blocks that are not replicated yet")

// NeedsAcceptLoss reports whether Open, which has failed with err, can get past the damage with
// Options.AcceptLoss.
func NeedsAcceptLoss(err error) bool {
	return errors.Is(err, errUnsentLost) || errors.Is(err, wal.ErrEndLost)
}

// replaceLostContent gives b an empty data file in place of the missing one, whose error is
// missing. Its leaf table must be open. Every block that had data then fails its check, and is
// repaired from the provider like any damaged block. If the provider lacks some of them, putting
// the file back may be possible and would lose nothing, so that needs acceptLoss.
func (b *base) replaceLostContent(dir *groupDir, s *checkpoint.State, missing error, acceptLoss bool) (err error) {
	raw, _ := baseNames(dir.path, b.id)
	if b.leaves.Default() != leaf.DefaultZero && !dir.lacksContent() { // the file may have been a link to an adopted image
		return &DamageError{Path: raw, Err: missing}
	}

	unsent := s.Start.Seq-1 > s.Committed.End || slices.ContainsFunc(s.Maps, func(m checkpoint.Map) bool { return m.Volume == b.number })
	if unsent && !acceptLoss && !dir.lacksContent() {
		return &DamageError{Path: raw, Err: fmt.Errorf("%w; %w", missing, errUnsentLost)}
	}
	if b.file, err = dir.fs.Create(raw); err != nil {
		return err
	}
	if err := b.grow(b.size.Load()); err != nil {
		return err
	}
	if err := dir.fs.SyncDir(dir.path); err != nil {
		return err
	}

	if dir.lacksContent() {
		dir.damage.repaired(raw, "it was missing, and any unsent blocks are read from the machine again")
		return nil
	}

	dir.damage.repaired(raw, "it was missing, and its blocks are fetched from the provider")
	return b.suspectAll(dir.damage)
}

// isLostContent reports whether err, from opening the data file of b, means that the group's own
// file is missing.
func (b *base) isLostContent(err error) bool { return errors.Is(err, fs.ErrNotExist) && b.path == "" }

// suspectAll records every block that has data according to its leaf as damaged, so that it is
// repaired without waiting for a read.
func (b *base) suspectAll(damage *damageLog) error {
	return b.leaves.Scan(0, alignUp(b.size.Load())/leaf.BlockSize, func(block int64, e leaf.Entry) bool {
		if written(e) {
			damage.suspect(b.number, block*leaf.BlockSize, 1)
		}
		return true
	})
}
