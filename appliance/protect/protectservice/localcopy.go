package protectservice

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/target"
)

var localCopyNames = [...]string{
	intercept.FullCopy:   api.LocalCopyFull,
	intercept.HashesOnly: api.LocalCopyNone,
	intercept.Refilling:  api.LocalCopyRefilling,
}

// chooseLocalCopy replaces auto in a request, and refuses none in a pair.
func (s *Service) chooseLocalCopy(name string, in api.ProtectionStart) (api.ProtectionStart, error) {
	all := s.groups.All()
	if in.Kind != api.SourceVM || len(all) == 0 {
		in.LocalCopy = api.LocalCopyFull
		return in, nil
	}

	if in.LocalCopy == api.LocalCopyAuto {
		in.LocalCopy = autoLocalCopy(all, name, in.DiskBytes)
	}
	if in.LocalCopy != api.LocalCopyNone {
		return in, nil
	}

	in.Allocated = 0
	end, err := all[0].Home.Proc.BeginUnmirrored(daemon.NoLocalCopy, true)
	if err == nil {
		end()
	}
	return in, err
}

// autoLocalCopy returns the mode for a machine whose disks have need bytes, or "" if it keeps its
// present one. A new protection gets a copy if its disks, and those of the first copies in
// progress, would take at most half of the available space even when they are full.
func autoLocalCopy(all []*group.Entry, name string, need int64) string {
	for _, entry := range all {
		g, err := entry.Serving()
		if err != nil {
			continue
		}

		m, mode := of(g), g.Path.LocalCopy()
		switch r := m.stored.Load(); {
		case entry.Name == name && (r != nil || mode == intercept.FullCopy && len(g.Path.Volumes()) > 0):
			return ""
		case r != nil && r.Ended == "" && r.First == 0 && mode != intercept.HashesOnly:
			var size int64
			for _, v := range g.Path.Volumes() {
				size += v.Size()
			}
			need += max(size, m.expected.Load())
		}
	}

	if home := all[0].Home; home.Proc.InPair() || need <= reserve.Measure(home.Shared.GroupDir(name)).Available()/2 {
		return api.LocalCopyFull
	}
	return api.LocalCopyNone
}

// setLocalCopyLocked evicts the copy, or has the next round read it from the machine. changing must
// be locked.
func (m *machine) setLocalCopyLocked(in api.ProtectionStart) error {
	switch kept := m.path.LocalCopy() != intercept.HashesOnly; {
	case in.LocalCopy == api.LocalCopyNone && kept:
		end, err := m.sys.BeginWithoutCopy()
		if err != nil {
			return err
		}
		defer end()
		return m.switchLocked(intercept.HashesOnly, "the gateway keeps only the hashes of machine "+m.name)
	case in.LocalCopy == api.LocalCopyFull && !kept:
		if err := m.sys.Space().Check("the copy of machine "+m.name, m.dataBytes()); err != nil {
			return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "the machine stays protected without a local copy")
		}
		if err := m.change(func(r *record) { r.forget("", "the local copy is being filled") }); err != nil {
			return err
		}
		return m.switchLocked(intercept.Refilling, "the next round reads the local copy of machine "+m.name+" from its disks")
	}

	return nil
}

func (m *machine) switchLocked(mode intercept.LocalCopy, event string) error {
	m.dropRound()
	if err := m.path.SetLocalCopy(mode); err != nil {
		return apierr.FromVolume(err)
	}
	m.sys.Event("info", "machine.local_copy", event)
	return nil
}

func (m *machine) dataBytes() (n int64) {
	for _, v := range m.path.Volumes() {
		n += dataBytes(v)
	}
	return n
}

// dataBytes estimates the bytes of v that are not in blocks of zeroes.
func dataBytes(v *intercept.Volume) (n int64) {
	const samples = 1021 // a prime, so that they do not follow the layout of a file system
	stride := max(v.Size()/samples, leaf.BlockSize)
	for off := int64(0); off < v.Size(); off += stride {
		if v.DataFrom(off, off+1) == off {
			n += stride
		}
	}
	return n
}

// finishRefillLocked declares the copy full once a committed round has compared every volume since
// the refill began.
func (m *machine) finishRefillLocked() error {
	r := m.stored.Load()
	if m.path.LocalCopy() != intercept.Refilling || r.Last == nil || m.waitsForProvider(r) || m.path.Staging() {
		return nil
	}

	for _, v := range m.path.Volumes() {
		if d, _ := r.disk(m.diskOf(v).Name); d.Since == "" || d.Volume != v.ID().UUID {
			return nil
		}
	}

	if err := m.path.SetLocalCopy(intercept.FullCopy); err != nil {
		return err
	}

	m.sys.Event("info", "machine.local_copy", "the gateway has a full copy of machine "+m.name)
	return nil
}

func (m *machine) syncRefilled(r *round) (err error) {
	if m.path.LocalCopy() == intercept.Refilling {
		for _, v := range r.volumes {
			if err == nil {
				err = v.SyncRefilled()
			}
		}
	}
	return err
}

// checkWholeBlocks refuses a write that would need the old content of a block, unless the gateway
// has that.
func (m *machine) checkWholeBlocks(v *intercept.Volume, off, n int64) error {
	if m.path.LocalCopy() != intercept.FullCopy && (off%leaf.BlockSize != 0 || n%leaf.BlockSize != 0 && off+n != v.Size()) {
		return fmt.Errorf("%w: machine %s has no local copy, so writes must consist of whole blocks of %d bytes", api.ErrInvalid, m.name, leaf.BlockSize)
	}
	return nil
}

// changesOf is changedBlocks for any kind of local copy. While that is being filled, it stores the
// unchanged blocks.
func (m *machine) changesOf(v *intercept.Volume, p []byte, off int64) (changes []target.WriteOp, growth int64, err error) {
	mode := m.path.LocalCopy()
	if mode == intercept.FullCopy {
		changes, growth = changedBlocks(v, p, off)
		return changes, growth, nil
	}

	have := make([]leaf.Leaf, blockdiff.Blocks(int64(len(p))))
	if err := m.checkWholeBlocks(v, off, int64(len(p))); err != nil {
		return nil, 0, err
	}

	scheme := v.Scheme()
	if err := v.Leaves(scheme, have, off/leaf.BlockSize); err != nil {
		return nil, 0, err
	}

	want := scheme.Append(nil, off/leaf.BlockSize, p)
	for at, run := range blockdiff.Runs(want, have) {
		data := p[at*leaf.BlockSize:]
		data = data[:min(len(data), len(run)*leaf.BlockSize)]
		changes, growth = append(changes, target.WriteOp{Data: data, Off: off + at*leaf.BlockSize}), growth+int64(len(data))
	}

	if mode == intercept.Refilling {
		if err = m.checkGrowth(int64(len(p))); err == nil {
			err = v.Refill(p, off)
		}
	}

	return changes, growth, err
}

// restoreLeaves fetches the leaves that the gateway has lost. If that fails, rounds send those
// blocks again when they compare them.
func (m *machine) restoreLeaves(ctx context.Context) {
	for _, v := range m.path.Volumes() {
		if !v.LeavesLost() || m.path.LocalCopy() == intercept.FullCopy {
			continue
		}

		point := m.path.Ledger().Committed
		there, err := m.sys.CommittedVolume(ctx, v)
		if err == nil {
			err = v.RestoreLeaves(point, func(scheme leaf.Scheme, first, count int64) ([]leaf.Leaf, error) {
				m.touch()
				ctx, cancel := context.WithTimeout(ctx, beginPatience)
				defer cancel()
				return there.LeavesIn(scheme)(ctx, first, count)
			})
		}

		if err != nil {
			m.log.Debug("lost hashes were not fetched from the provider", "volume", v.Name(), "err", err)
		}
	}
}
