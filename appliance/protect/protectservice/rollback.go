package protectservice

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// rollback undoes an interrupted round in the volume of a disk that has disappeared since. The
// volume is not deleted instead, because the disk may have failed, and retention would then remove
// its last copy.
type rollback struct {
	volume *intercept.Volume
	cancel context.CancelFunc
	done   chan struct{}
	err    error // valid once done is closed
}

var errNeverSealed = errors.New("the volume is in no recovery point")

const commitPoll = 100 * time.Millisecond

// halfCopied returns a volume that may hold part of an interrupted round, and that none of the
// disks completes, or nil. The next seal would put that volume into a recovery point.
func (m *machine) halfCopied(disks []api.SourceDisk) *intercept.Volume {
	r := m.stored.Load()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.path.Volumes() {
		name := m.diskOf(v).Name
		was, _ := r.disk(name)
		if !hasDisk(disks, name) && !m.intact[v.ID()] && (!was.Removed || was.Volume != v.ID().UUID) {
			return v
		}
	}
	return nil
}

// rollBackMissingLocked returns an error until no volume is half-copied and no rollback runs. While
// one runs, it also returns a channel that is closed at its end. changing must be locked, and the
// caller must have begun a change of the volumes.
func (m *machine) rollBackMissingLocked(disks []api.SourceDisk) (<-chan struct{}, error) {
	for {
		v := m.halfCopied(disks)
		if m.rollback == nil {
			if v == nil {
				return nil, nil
			}
			if err := m.startRollbackLocked(v); err != nil {
				return nil, err
			}
		}

		b := m.rollback
		if b.volume != v { // the disk is back, or the volume was deleted
			b.cancel()
		}

		select {
		case <-b.done:
		default:
			return b.done, m.halfCopiedError(b.volume, api.ErrUnavailable, "rounds resume when it has been restored from the newest recovery point")
		}

		m.rollback = nil
		if b.volume == v {
			if err := m.finishRollback(b); err != nil {
				return nil, err
			}
		}
	}
}

func (m *machine) halfCopiedError(v *intercept.Volume, kind error, outlook string) error {
	return api.Advise(fmt.Errorf("%w: machine %s no longer has disk %s, and an interrupted round may have left its volume half-copied; %s",
		kind, m.name, m.diskOf(v).Name, outlook), "%s",
		api.Step("to resume at once, attach the disk again; or, if it is no longer needed, delete its volume, which earlier recovery points keep",
			"weir volume delete "+shell.Word(v.Name())))
}

func (m *machine) startRollbackLocked(v *intercept.Volume) error {
	disk := m.diskOf(v).Name
	if err := m.change(func(r *record) { r.forget(disk, "disk "+disk+" was attached again") }); err != nil {
		return err
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	if m.life.Err() != nil {
		return fmt.Errorf("%w: group %s is being closed", api.ErrUnavailable, m.name)
	}

	ctx, cancel := context.WithCancel(m.life)
	b := &rollback{volume: v, cancel: cancel, done: make(chan struct{})}
	m.rollback = b

	m.workers.Go(func() {
		defer close(b.done)
		defer cancel()
		b.err = m.restoreSealed(ctx, v)
	})

	return nil
}

func (m *machine) finishRollback(b *rollback) error {
	v := b.volume
	switch {
	case errors.Is(b.err, errNeverSealed):
		if err := m.path.DeleteVolume(v.Name()); err != nil {
			return apierr.FromVolume(err)
		}
		m.sys.RecordVolumes()
		m.sys.Event("warning", "machine.disk_removed", fmt.Sprintf("disk %s of machine %s disappeared before its first copy was complete, so volume %s is deleted",
			m.diskOf(v).Name, m.name, v.Name()))
		return nil
	case b.err != nil:
		return m.halfCopiedError(v, api.ErrConflict, "it cannot be restored from the newest recovery point: "+b.err.Error())
	}

	m.mu.Lock()
	defer m.mu.Unlock()

	m.intact[v.ID()] = true
	return nil
}

// restoreSealed gives v its content of the last sealed round. It fetches only the blocks that
// differ. The interrupted round is still open in the write path, so no part of this is committed
// alone.
func (m *machine) restoreSealed(ctx context.Context, v *intercept.Volume) error {
	for m.waitsForProvider(m.stored.Load()) {
		if err := backoff.Sleep(ctx, commitPoll); err != nil {
			return err
		}
	}

	sealed, err := m.sys.CommittedVolume(ctx, v)
	if err != nil {
		return err
	}

	dst := blocksync.Destination{
		Size:     v.Size(),
		DataFrom: v.DataFrom,
		Read:     v.Inspect,
		Progress: func(int64) {},
		Write: func(off, n int64, data []byte) error {
			if data == nil {
				return v.WriteZeroes(off, n, 0)
			}
			return v.WriteAt(data, off, false)
		},
	}

	if m.path.LocalCopy() != intercept.FullCopy { // only the leaves describe such a volume
		m.restoreLeaves(ctx)
		dst.Read = nil
		dst.Leaves = blockdiff.Stored(sealed.Scheme(), v.Leaves)
		dst.DataFrom = func(off, _ int64) int64 { return off }
	}
	return sealed.Sync(ctx, dst, nil)
}
