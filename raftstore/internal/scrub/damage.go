package scrub

import (
	"bytes"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/rpc"
)

// rescrubPause is the least time between a scrub that left damage and one that a read triggers.
// Without it, every read of a lost block would start another scrub.
const rescrubPause = 6 * time.Hour

// Damages returns the ranges that the last scrub could not repair, and that no gateway has repaired
// since. The caller must not modify them.
func (s *Service) Damages() []*rpc.Damage {
	s.schedule.mu.Lock()
	defer s.schedule.mu.Unlock()
	return s.schedule.lastResult.GetDamages()
}

// hasten brings the next scheduled scrub forward, because a read has found damage.
func (s *schedule) hasten() {
	s.mu.Lock()
	defer s.mu.Unlock()

	due := s.now()
	if len(s.lastResult.GetDamages()) > 0 {
		due = time.Unix(0, s.lastResult.GetEnded()).Add(rescrubPause)
	}
	if due.Before(s.now()) {
		due = s.now()
	}

	if due.Before(s.due) {
		s.due = due
		s.saveLocked()
	}
}

// repaired updates the last result after a gateway has repaired the range of r, except for the
// damage in left.
func (s *schedule) repaired(r *rpc.MendRequest, left []*rpc.Damage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.lastResult == nil {
		return
	}
	result := proto.CloneOf(s.lastResult)
	result.Damages = append(outside(result.Damages, r), left...)
	s.lastResult = result
	s.saveLocked()
}

// outside returns the parts of the damages that lie outside the range of r.
func outside(damages []*rpc.Damage, r *rpc.MendRequest) (rest []*rpc.Damage) {
	from := r.GetOffset()
	to := from + blockdiff.Blocks(int64(len(r.GetData())))*leaf.BlockSize

	keep := func(d *rpc.Damage, off, end int64) {
		if off < end {
			part := proto.CloneOf(d)
			part.Offset, part.Length = off, end-off
			rest = append(rest, part)
		}
	}

	for _, d := range damages {
		if !bytes.Equal(d.GetGroup(), r.GetGroup()) || !bytes.Equal(d.GetVolume(), r.GetVolume()) {
			rest = append(rest, d)
			continue
		}
		off, end := d.GetOffset(), d.GetOffset()+d.GetLength()
		keep(d, off, min(end, from))
		keep(d, max(off, to), end)
	}

	return rest
}
