package planservice

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

// store reads and changes the documents of plans and runs. It is safe for concurrent use.
type store struct {
	cluster Documents

	mu      sync.Mutex
	version uint64
	decoded []*plan // of that version; never modified
}

// cached returns the plans in this node's copy of Raft's state, which may be outdated. The caller
// must not modify them.
func (s *store) cached() ([]*plan, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if docs := s.cluster.LocalPlans(); docs.Version() != s.version {
		all, err := decodePlans(docs)
		if err != nil {
			return nil, err
		}
		s.version, s.decoded = docs.Version(), all
	}
	return s.decoded, nil
}

// commit makes the changes, and returns documents that include them and every earlier change. It
// waits through an election.
func (s *store) commit(ctx context.Context, changes ...*rpc.DocumentChange) (meta.Plans, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	version, err := s.cluster.ChangePlans(ctx, changes)
	if err != nil {
		return meta.Plans{}, apierr.FromCluster(err)
	}
	docs, err := s.cluster.AwaitPlans(ctx, version)
	return docs, apierr.FromCluster(err)
}

// current returns the documents as the leader has them.
func (s *store) current(ctx context.Context) (meta.Plans, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.ElectionGrace)
	defer cancel()
	return s.commit(ctx)
}

// all returns the current plans. The caller must not modify them.
func (s *store) all(ctx context.Context) ([]*plan, error) {
	if _, err := s.current(ctx); err != nil {
		return nil, err
	}
	return s.cached()
}

// get returns a current plan, which the caller may modify.
func (s *store) get(ctx context.Context, name string) (*plan, error) {
	docs, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	p, err := decodePlan(docs, name)
	if p == nil && err == nil {
		err = noPlan(name)
	}
	return p, err
}

func noPlan(name string) error {
	return api.Advise(fmt.Errorf("%w: recovery plan %q", api.ErrNotFound, name), "%s", api.Step("to list the plans, run on a provider node", "weir recovery list"))
}

// update applies change to an existing plan, and returns the result. change is called again if
// somebody else was faster.
func (s *store) update(ctx context.Context, name string, change func(*plan) error) (*plan, error) {
	return s.replace(ctx, name, func(p *plan, _ meta.Plans) (*plan, error) {
		if p == nil {
			return nil, noPlan(name)
		}
		return p, change(p)
	})
}

// replace is update for a plan that may be created or deleted. nil stands for none.
func (s *store) replace(ctx context.Context, name string, change func(*plan, meta.Plans) (*plan, error)) (*plan, error) {
	for {
		docs, err := s.current(ctx)
		if err != nil {
			return nil, err
		}

		p, err := decodePlan(docs, name)
		if err == nil {
			p, err = change(p, docs)
		}
		if err != nil {
			return nil, err
		}

		changes, err := changesOf(docs, name, p)
		if err == nil {
			_, err = s.commit(ctx, changes...)
		}
		if !errors.Is(err, rpc.ErrExists) {
			return p, err
		}
	}
}

// changesOf returns the changes that make docs contain p, which may be nil.
func changesOf(docs meta.Plans, name string, p *plan) (changes []*rpc.DocumentChange, _ error) {
	var text []byte
	if p != nil {
		p.prune(func(r *runRecord) int { return len(docs.Get(runKey(name, r.ID))) })

		for _, r := range p.changed {
			text, err := json.Marshal(r)
			if err != nil {
				return nil, err
			}
			if p.run(r.ID) != nil {
				changes = append(changes, changeOf(docs, runKey(name, r.ID), text))
			}
		}

		var err error
		if text, err = json.Marshal(p.planRecord); err != nil {
			return nil, err
		}
	}

	for _, key := range docs.Keys(runKey(name, "")) {
		if p == nil || p.run(strings.TrimPrefix(key, runKey(name, ""))) == nil {
			changes = append(changes, changeOf(docs, key, nil))
		}
	}

	return append(changes, changeOf(docs, planKey(name), text)), nil
}

func changeOf(docs meta.Plans, key string, data []byte) *rpc.DocumentChange {
	before := sha256.Sum256([]byte(docs.Get(key)))
	return &rpc.DocumentChange{Key: key, Before: before[:], Data: data}
}

// errStopped is the error of a worker whose run has been asked to stop, or has been deleted.
var errStopped = errors.New("the run was stopped")

// saveRun replaces the record of a run that this node executes. It returns errStopped instead of
// recording further work after a stop request. The plan's record is part of the change, so that no
// request can be overlooked.
func (s *store) saveRun(ctx context.Context, r *runRecord) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}

	docs := s.cluster.LocalPlans()
	for {
		key, planText := runKey(r.Plan, r.ID), []byte(docs.Get(planKey(r.Plan)))
		var p struct {
			Stops map[string]stop `json:"stops"`
		}

		if docs.Get(key) == "" {
			return errStopped
		}
		if err := json.Unmarshal(planText, &p); err != nil {
			return err
		}
		if _, stopping := p.Stops[r.ID]; stopping && (r.State == api.RunRunning || r.State == api.RunKept) {
			return errStopped
		}
		if _, err = s.commit(ctx, changeOf(docs, key, text), changeOf(docs, planKey(r.Plan), planText)); !errors.Is(err, rpc.ErrExists) {
			return err
		}
		if docs, err = s.current(ctx); err != nil {
			return err
		}
	}
}
