package assembly

import (
	"context"
	"errors"
	"time"

	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
)

// local answers the calls from this node's journals.
type local struct{ journals store.Journals }

func (l local) find(_ context.Context, r *rpc.JournalRequest) (*rpc.FindInJournalReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}

	p, deleted, err := l.journals.FindInJournal(group, replica.JournalQuery{
		Time:    r.GetTime(),
		Above:   r.GetAbove(),
		Exclude: r.GetExclude(),
		Dated:   true,
	})

	sequel := &rpc.Sequel{
		Number:         max(p.Number, r.GetAbove()),
		UnchangedUntil: p.Sequel.UnchangedUntil,
		ChangedBy:      p.Sequel.ChangedBy,
		Next:           p.Sequel.Next,
	}

	reply := &rpc.FindInJournalReply{Deleted: deleted, Sequel: sequel}
	if p.Number != 0 {
		reply.Point = &rpc.JournalPoint{
			Number:       p.Number,
			Time:         p.Time,
			ChangedBytes: uint64(p.Bytes),
			EstimateMs:   p.Estimate.Milliseconds(),
			Assembling:   p.Assembling,
			GatewayTime:  p.GatewayTime,
		}
	}

	return reply, err
}

// assemble returns an empty reply if the journal turns out not to have the point, so that the
// leader searches again.
func (l local) assemble(ctx context.Context, r *rpc.JournalRequest) (*rpc.AssemblePointReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}

	p, progress, err := l.journals.Assemble(ctx, group, r.GetNumber())
	if errors.Is(err, replica.ErrJournalDamaged) || errors.Is(err, replica.ErrNotInJournal) {
		return &rpc.AssemblePointReply{}, nil
	}
	if err != nil {
		return nil, err
	}

	reply := &rpc.AssemblePointReply{
		Point:   &rpc.JournalPoint{Number: r.GetNumber()},
		Storing: progress.Storing,
		Done:    uint64(progress.Done),
		Total:   uint64(progress.Total),
	}

	if p == nil {
		return reply, nil
	}

	reply.Commit = p.Commit
	if p.HasMachine {
		reply.Machine = append([]byte{}, p.Machine...)
	}
	return reply, nil
}

func (l local) activity(_ context.Context, r *rpc.JournalActivityRequest) (*rpc.JournalActivityReply, error) {
	group, err := rpc.ToGroup(r.GetGroup())
	if err != nil {
		return nil, err
	}

	steps, err := l.journals.JournalActivity(group, r.GetFrom(), time.Duration(r.GetStep()), int(r.GetSteps()))
	reply := &rpc.JournalActivityReply{}
	for _, step := range steps {
		m := &rpc.JournalStep{Covered: step.Covered}
		if step.Changed != (replica.JournalStep{}).Changed {
			m.ClassBytes = step.Changed[:]
		}
		reply.Steps = append(reply.Steps, m)
	}

	return reply, err
}
