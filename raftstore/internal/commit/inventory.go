package commit

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/interceptor"
	"github.com/weirstor/weir/raftstore/internal/inventory"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
)

// ChangeMachine implements rpc.ProviderServer.
func (s *SessionService) ChangeMachine(ctx context.Context, r *rpc.ChangeMachineRequest) (*rpc.ChangeMachineReply, error) {
	id, err := rpc.ToGroup(r.GetGroup())
	if err == nil {
		err = s.requireInventory(ctx)
	}
	if err == nil && (r.GetRecord().GetWriter() != nil || r.GetRecord().GetRetirement() != nil) { // an older node lacks the rules for these marks
		err = s.levels.RequireEnabled(ctx, meta.LevelHistory)
	}
	if err != nil {
		return nil, err
	}
	defer s.LockGroup(id)()

	read := func(st *meta.State) (*rpc.MachineRecord, error) {
		_, err := st.Group(id)
		return cmp.Or(st.MachineRecord(id), &rpc.MachineRecord{}), err
	}

	old, err := consensus.Try(s.raft, read)
	if err != nil || r.GetRecord() == nil {
		return &rpc.ChangeMachineReply{Record: old}, err
	}

	if old.GetVersion() == 0 {
		s.naming.Lock()
		defer s.naming.Unlock()
	}

	cmd, err := consensus.Try(s.raft, func(st *meta.State) (*meta.ChangeMachine, error) {
		return inventory.Change(st, id, r.GetRecord(), s.now())
	})
	if err == nil {
		err = s.proposeChecked(ctx, cmd)
	}
	if err != nil {
		return nil, err
	}

	now, err := consensus.Try(s.raft, read)
	moved := old.GetHome().GetGateway() != now.GetHome().GetGateway() || !inventory.SamePlace(old.GetLive(), now.GetLive())
	return &rpc.ChangeMachineReply{Record: now, Changed: moved}, err
}

// ChangeHost implements rpc.ProviderServer.
func (s *SessionService) ChangeHost(ctx context.Context, r *rpc.ChangeHostRequest) (*rpc.ChangeHostReply, error) {
	if err := s.requireInventory(ctx); err != nil {
		return nil, err
	}

	host := meta.Subject{Role: r.GetRole(), Name: r.GetName()}
	read := func(st *meta.State) *rpc.HostRecord { return cmp.Or(st.HostRecord(host), &rpc.HostRecord{}) }
	old, next := consensus.View(s.raft, read), proto.CloneOf(r.GetRecord())
	if next == nil {
		return &rpc.ChangeHostReply{Record: old}, nil
	}
	if next.GetVersion() != old.GetVersion() {
		return nil, fmt.Errorf("%w: another version of the record of %s", rpc.ErrExists, host)
	}

	if len(next.GetOrders()) > 0 { // an older node does not show them to the gateway
		if err := s.levels.RequireEnabled(ctx, meta.LevelServing); err != nil {
			return nil, err
		}
	}

	next.Role, next.Name = host.Role, host.Name
	data, err := inventory.Encode(next, meta.MaxInventoryBytes)
	if err == nil {
		err = s.proposeChecked(ctx, &meta.ChangeHost{Version: old.GetVersion(), Record: data})
	}
	return &rpc.ChangeHostReply{Record: consensus.View(s.raft, read), Changed: next.GetSite() != old.GetSite()}, err
}

func (s *SessionService) requireInventory(ctx context.Context) error {
	if err := s.raft.Consistent(ctx); err != nil {
		return err
	}
	return s.levels.RequireEnabled(ctx, meta.LevelInventory)
}

// proposeChecked authorizes the call again, because the first check may have seen another version
// of the record than cmd replaces.
func (s *SessionService) proposeChecked(ctx context.Context, cmd meta.Command) error {
	if err := interceptor.Recheck(ctx); err != nil {
		return err
	}
	_, err := s.raft.Propose(cmd)
	return err
}

// proposeSession grants a session, together with the change that it makes to the record of the
// group's machine.
func (s *SessionService) proposeSession(ctx context.Context, cmd *meta.OpenSession, r *rpc.OpenSessionRequest) (meta.Result, error) {
	if cmd.Takeover { // it may create a record
		s.naming.Lock()
		defer s.naming.Unlock()
	}
	whole, err := consensus.Try(s.raft, func(st *meta.State) (meta.Command, error) {
		return inventory.WithSession(st, cmd, r, port.Caller(ctx).Key.Subject, s.now())
	})
	if err != nil {
		return meta.Result{}, s.raft.ConfirmRefusal(err)
	}
	return s.raft.Propose(whole)
}
