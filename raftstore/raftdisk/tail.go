package raftdisk

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// Load implements types.MetaStore.
func (t *table) Load(dir string) (types.PersistentState, error) {
	p, err := t.MetaStore.Load(dir)
	if n := len(p.Segments); err == nil && n > 0 && p.Segments[n-1].SealTime.IsZero() {
		err = t.openTail(dir, &p)
	}
	return p, err
}

// openTail ensures that entries can be appended to the last segment. Raft-wal seals a segment in
// its file first, and records that in the segment table later, in the background. After a crash or
// power loss between the two steps, or during the seal, it reopens the sealed segment for appending
// and then rejects every entry. openTail copies the entries of such a segment to a larger, unsealed
// one.
func (t *table) openTail(dir string, p *types.PersistentState) (err error) {
	last := &p.Segments[len(p.Segments)-1]
	filer := segment.NewFiler(dir, files{t.s})
	old, err := filer.RecoverTail(*last)
	if errors.Is(err, os.ErrNotExist) {
		return nil // raft-wal creates it
	}
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, old.Close()) }()

	if ended, _, err := old.Sealed(); err != nil || !ended {
		return err
	}

	next := *last
	next.ID, next.BaseIndex, next.SizeLimit = p.NextSegmentID, last.MinIndex, 2*last.SizeLimit
	if err := copySegment(filer, next, old); err != nil {
		return fmt.Errorf("entries from %d on, whose segment was being ended: %w", next.BaseIndex, err)
	}

	*last = next
	p.NextSegmentID++
	return t.CommitState(*p)
}

// copySegment durably creates the segment info with the entries of old from info.BaseIndex on.
func copySegment(filer *segment.Filer, info types.SegmentInfo, old types.SegmentWriter) error {
	var entries []types.LogEntry
	for i := info.BaseIndex; i <= old.LastIndex(); i++ {
		b, err := old.GetLog(i)
		if err != nil {
			return err
		}
		entries = append(entries, types.LogEntry{Index: i, Data: bytes.Clone(b.Bs)})
		b.Close()
	}

	if err := filer.Delete(info.BaseIndex, info.ID); err != nil && !errors.Is(err, os.ErrNotExist) { // left by an interrupted start
		return err
	}

	made, err := filer.Create(info)
	if err != nil {
		return err
	}
	return errors.Join(made.Append(entries), made.Close())
}
