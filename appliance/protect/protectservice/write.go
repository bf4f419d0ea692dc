package protectservice

import (
	"bytes"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target"
)

// write logs the blocks of p that differ from the copy. Protectors send whole chunks, whose
// unchanged blocks must not count as writes.
func (m *machine) write(at api.RoundDiskName, p []byte, off int64) error {
	if len(p) > api.RoundWriteMax {
		return fmt.Errorf("%w: a write may have up to %d bytes", api.ErrTooLarge, api.RoundWriteMax)
	}

	return m.use(at, off, int64(len(p)), func(r *round, v *intercept.Volume) error {
		r.written.Add(int64(len(p)))
		changes, growth, err := m.changesOf(v, p, off)
		if err != nil {
			return r.fail(err)
		}

		r.unsent.Add(growth)
		if len(changes) == 0 {
			return nil
		}
		if err := m.checkGrowth(growth); err != nil {
			return r.fail(err)
		}

		m.noteChange(r, v)
		v.WriteBatch(changes)

		first := m.InFirstCopy()
		for _, op := range changes {
			if op.Err != nil {
				return r.fail(writeError(v, op.Err))
			}
			if first {
				m.firstCopy.sample.Add(op.Data)
			}
		}

		return nil
	})
}

func (m *machine) zero(at api.RoundDiskName, off, n int64) error {
	return m.use(at, off, n, func(r *round, v *intercept.Volume) error {
		if err := m.checkWholeBlocks(v, off, n); err != nil {
			return r.fail(err)
		}
		if _, lost := v.Unreadable(1); lost == 0 && v.DataFrom(off, off+n) == off+n {
			return nil
		}
		m.noteChange(r, v)
		if err := v.WriteZeroes(off, n, 0); err != nil {
			return r.fail(writeError(v, err))
		}
		return nil
	})
}

// noteChange must precede each change of a volume's content.
func (m *machine) noteChange(r *round, v *intercept.Volume) {
	r.firstChange.Do(m.path.BeginRound)
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.intact, v.ID())
}

// fail keeps the round from being sealed, and returns err.
func (r *round) fail(err error) error {
	r.failed.Store(&err)
	return err
}

func writeError(v *intercept.Volume, err error) error {
	return fmt.Errorf("%w: the gateway cannot write volume %s: %w", api.ErrUnavailable, v.Name(), err)
}

// readStep is the number of bytes that are read from a volume at once.
const readStep = 1 << 20

var readBuffers = sync.Pool{New: func() any { return new([readStep]byte) }}

// changedBlocks returns a write for each run of blocks in which p differs from v at off, or in
// which v is damaged. growth is the number of those bytes that replace zeroes, and so may need
// space.
func changedBlocks(v *intercept.Volume, p []byte, off int64) (changes []target.WriteOp, growth int64) {
	buf := readBuffers.Get().(*[readStep]byte)
	defer readBuffers.Put(buf)

	var ahead []byte // the content of v from at on
	var damaged bool // ahead must be read block by block
	for at, end := off, off+int64(len(p)); at < end; {
		if len(ahead) == 0 {
			ahead = buf[:min(readStep-at%leaf.BlockSize, end-at)]
			damaged = v.Inspect(ahead, at) != nil
		}

		n := min(leaf.BlockSize-at%leaf.BlockSize, end-at)
		old := ahead[:n]
		if unreadable := damaged && v.Inspect(old, at) != nil; unreadable || !bytes.Equal(old, p[at-off:][:n]) {
			from := at
			if last := len(changes) - 1; last >= 0 && changes[last].Off+int64(len(changes[last].Data)) == at {
				from, changes = changes[last].Off, changes[:last]
			}
			changes = append(changes, target.WriteOp{Data: p[from-off : at-off+n], Off: from})
			if !unreadable && leaf.IsZero(old) {
				growth += n
			}
		}

		at, ahead = at+n, ahead[n:]
	}

	return changes, growth
}

// checkGrowth returns an error unless the copy may grow by n bytes. The data in the log counts too,
// because it has yet to be destaged.
func (m *machine) checkGrowth(n int64) error {
	if n == 0 {
		return nil
	}
	return checkSpace(m.sys.Space(), m.name, n+m.path.Pending().LogUsed)
}

// checkFirstCopyFits refuses a first copy that would stop at the reserve, so that the machine is
// not read for nothing.
func (m *machine) checkFirstCopyFits(allocated int64) error {
	switch {
	case m.stored.Load().First != 0 || m.path.LocalCopy() == intercept.HashesOnly:
		return nil
	case len(m.path.Volumes()) == 0:
		return checkSpace(m.sys.Space(), m.name, allocated)
	}
	return m.checkGrowth(api.RoundWriteMax) // an unknown part has been copied
}

func checkSpace(space reserve.Space, machine string, need int64) error {
	if err := space.Check("the copy of machine "+machine, need); err != nil {
		return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "the machine itself is not affected, but it gets no new recovery point until there is space")
	}
	return nil
}
