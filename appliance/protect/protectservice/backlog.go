package protectservice

import (
	"context"
	"fmt"
	"math"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/backoff"
)

// Without a local copy, the gateway holds unsent data up to this share of a machine's disks, within
// these bounds.
const (
	backlogShare = 50
	backlogMin   = 64 << 20
	backlogMax   = 2 << 30
)

// The first copy of a small machine may hold more. It needs several epochs, so that one is read
// while the others are packaged and sent.
const (
	firstBacklogShare = 4
	firstBacklogMax   = 512 << 20
)

var _ protect.LocalTarget = (*Service)(nil)

// Backlog implements protect.LocalTarget.
func (s *Service) Backlog(name, id string, disks protect.DiskReader) (protect.Backlog, error) {
	m, err := s.find(name)
	if err != nil {
		return nil, err
	}

	r, err := m.find(id)
	if err != nil {
		return nil, err
	}

	names, size := make(map[ident.VolumeID]string), int64(0)
	for disk, v := range r.volumes {
		names[v.ID()], size = disk, size+v.Size()
	}

	m.path.SetDiskReader(func(v ident.VolumeID, p []byte, off int64) error { return disks.ReadDisk(names[v], p, off) })
	limit := min(size/backlogShare, backlogMax)
	if m.stored.Load().First == 0 {
		limit = max(limit, min(size/firstBacklogShare, firstBacklogMax))
	}

	limit = max(backlogMin, min(limit, m.sys.Space().Available()/8))
	return &backlog{m: m, r: r, limit: limit}, nil
}

// backlog is the protect.Backlog of an open round.
type backlog struct {
	m     *machine
	r     *round
	limit int64
}

// bounded is false if the gateway keeps everything anyway, or if nothing can be committed before
// this round is sealed.
func (b *backlog) bounded() bool {
	return b.m.path.LocalCopy() == intercept.HashesOnly && !(b.r.stalled && b.m.path.Stalled())
}

func (b *backlog) Full() bool {
	// New writes must not be merged into the epoch that publishes a staged round.
	return b.bounded() && (b.r.unsent.Load() >= b.limit || b.m.waitsForProvider(b.m.stored.Load()) && b.m.path.Staging())
}

func (b *backlog) Widen() { b.limit = min(2*b.limit, math.MaxInt64/2) }

func (b *backlog) Drain(ctx context.Context) error {
	counted := ident.Seq(math.MaxUint64)
	return b.stageUntil(ctx, func(committed ident.Seq) bool {
		if committed != counted {
			counted = committed
			b.r.unsent.Store(b.m.unsentBytes())
		}
		return b.r.unsent.Load() < b.limit/2 && !b.Full()
	})
}

func (b *backlog) Finish(ctx context.Context) error {
	path := b.m.path
	return b.stageUntil(ctx, func(committed ident.Seq) bool {
		return !path.Staging() || !path.RoundOpen() || committed >= path.LastSeq()
	})
}

// stageUntil has the round's writes sent until done returns true for the end of the newest commit.
func (b *backlog) stageUntil(ctx context.Context, done func(committed ident.Seq) bool) error {
	path := b.m.path
	for finished := !b.bounded(); !finished; {
		err := b.m.use(api.RoundDiskName{Round: b.r.id, Disk: b.r.plan.Disks[0].Name}, 0, 0, func(*round, *intercept.Volume) error {
			waits := b.m.waitsForProvider(b.m.stored.Load()) // first, so that done sees the commit of an earlier round
			finished = !b.bounded() || done(path.Ledger().Committed.End)
			switch {
			case finished:
				return nil
			case path.Stalled():
				return fmt.Errorf("%w: the provider needs some blocks of machine %s again, so the round starts over", api.ErrConflict, b.m.name)
			case waits || path.Err() != nil:
				return path.Err()
			}
			return path.StageRound()
		})
		if err == nil && !finished {
			err = backoff.Sleep(ctx, commitPoll)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// unsentBytes returns the size of the data that a gateway without a local copy holds because it is
// not committed.
func (m *machine) unsentBytes() int64 {
	if m.path.LocalCopy() != intercept.HashesOnly {
		return 0
	}
	return m.uncommittedBytes()
}

// uncommittedBytes returns the size of the data that the newest committed point lacks.
func (m *machine) uncommittedBytes() (n int64) {
	if m.path.LastSeq() == m.path.Ledger().Committed.End {
		return 0
	}

	for _, v := range m.path.Volumes() {
		extents, _, err := v.Uncommitted(0, v.Size())
		if err != nil {
			n += v.Size()
		}
		for _, x := range extents {
			if !x.Zero {
				n += x.Len
			}
		}
	}

	return n
}
