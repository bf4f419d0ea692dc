package replica

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/raftstore/replica/internal/journal"
)

// Types for the journal.
type (
	JournalPolicy    = journal.Policy
	JournalQuery     = journal.Query
	JournalUsage     = journal.Usage
	JournalTrim      = journal.Trim
	JournalPart      = journal.Part
	JournalStep      = journal.Step
	Assembled        = ingest.Assembled
	AssemblyProgress = ingest.Progress
)

// Errors of Assemble after which FindInJournal gives another result.
var (
	ErrNotInJournal   = journal.ErrAbsent
	ErrJournalDamaged = journal.ErrDamaged
)

// The speed of an assembly on one core, for estimates.
const (
	assemblyBytesPerSecond = 100 << 20
	assemblyPerCommit      = time.Millisecond
)

// JournalPoint is a point that this node can assemble.
type JournalPoint struct {
	journal.Point
	Estimate    time.Duration // of the assembly
	Assembling  bool
	GatewayTime int64          // Unix nanoseconds; 0 unless JournalQuery.Dated is set and the time is known
	Sequel      journal.Sequel // of the point, or else of the point JournalQuery.Above
}

// FindInJournal returns the newest point of a group's journal that matches q. Its Number is 0 if
// there is none. deleted lists the later points up to q.Time that were deleted by request.
func (s *Set) FindInJournal(id ident.GroupID, q JournalQuery) (p JournalPoint, deleted []uint64, err error) {
	err = s.store.WhileOpen(func() (err error) {
		p.Point, deleted, err = s.journal.Find(id, q)
		if err != nil {
			return err
		}
		if q.Dated && p.Number != 0 {
			p.GatewayTime = s.journal.GatewayTime(id, p.Point)
		}
		p.Sequel, err = s.journal.Sequel(id, max(p.Number, q.Above), q.Time)
		return err
	})
	p.Estimate = time.Duration(p.Commits)*assemblyPerCommit + time.Duration(float64(p.Bytes)/assemblyBytesPerSecond*float64(time.Second))
	p.Assembling = s.backfiller.Assembling(id, p.Number)
	return p, deleted, err
}

// Assemble starts or continues the assembly of a point from FindInJournal. See
// ingest.Backfiller.Assemble.
func (s *Set) Assemble(ctx context.Context, id ident.GroupID, number uint64) (*Assembled, AssemblyProgress, error) {
	g, err := s.groups.Get(id)
	if err != nil {
		return nil, AssemblyProgress{}, err
	}
	return s.backfiller.Assemble(ctx, g, number)
}

// JournalActivity returns how much a group has changed in each of count steps of time, starting at
// from, in Unix nanoseconds.
func (s *Set) JournalActivity(id ident.GroupID, from int64, step time.Duration, count int) ([]JournalStep, error) {
	return s.journal.Activity(id, from, step, count)
}

// JournalUsage returns the reach and the size of a group's journal. It does not read the disk.
func (s *Set) JournalUsage(id ident.GroupID) JournalUsage { return s.journal.Usage(id) }

// TrimJournal removes the parts of a group's journal that t selects, and describes them.
func (s *Set) TrimJournal(id ident.GroupID, t JournalTrim) (part JournalPart, err error) {
	err = s.store.WhileOpen(func() error {
		part = s.journal.Trim(id, t)
		return nil
	})
	return part, err
}

// Delete is Forget for points that were deleted by request, and not by retention. They cannot be
// assembled again.
func (s *Set) Delete(id ident.GroupID, numbers ...uint64) {
	if g, err := s.groups.Get(id); err == nil {
		s.journal.Delete(g, numbers)
		s.backfiller.Cancel(id, func(number uint64) bool { return slices.Contains(numbers, number) })
	}
	s.Forget(id, numbers...)
}

// dropJournal removes the journal of a group that the node does not store any more.
func (s *Set) dropJournal(id ident.GroupID) {
	s.journal.Drop(id)
	s.backfiller.Cancel(id, func(uint64) bool { return true })
}
