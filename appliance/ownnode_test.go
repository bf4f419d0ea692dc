package appliance

import (
	"context"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
)

// An address that weir up can not listen at stops a new system and a node of a cluster, but not one that has worked alone.
func TestUpCanNotListen(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	plain := testConfig(t)
	plain.Volumes = []config.Volume{{Name: "v", Size: 1 << 20, BlockSize: 4096}}
	c := plain
	c.Listen = taken.Addr().String()
	refused := func(what string) {
		if s, err := Start(t.Context(), api.RoleAll, c, slog.New(slog.DiscardHandler)); err == nil {
			stop(t, s)
			t.Errorf("%s has started", what)
		}
	}
	refused("a new system")
	stop(t, start(t, api.RoleAll, plain))
	s := start(t, api.RoleAll, c)
	put(t, s, "v", make([]byte, 4096), 0)
	if _, err := s.verifier.Wait(t.Context(), "v", quiet); err != nil {
		t.Error(err)
	}
	if _, err := s.membership.CreateJoinToken(t.Context(), api.JoinTokenCreate{Role: "node"}); err == nil {
		t.Error("it invites nodes that can not reach it")
	}
	stop(t, s)
	if err := certs.SaveMembers(c.Data, []string{c.Listen, c.Listen}); err != nil {
		t.Fatal(err)
	}
	refused("a node of a cluster")
}

// fullNode is a node whose writes wait until it is told what becomes of them.
type fullNode chan error

func (fullNode) Alone() bool { return true }

// WaitReady ends as it would, without taking the time.
func (fullNode) WaitReady(ctx context.Context) error {
	if end, ok := ctx.Deadline(); !ok || time.Until(end) > ownNodePatience {
		<-ctx.Done()
	}
	return context.DeadlineExceeded
}

func (n fullNode) ApplyReplicationFactor(ctx context.Context) error {
	select {
	case err := <-n:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// The start neither waits for a node on a full disk nor fails with it, and the replication factor is applied when there is room.
func TestUpDoesNotWaitForReplicas(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	p, node := &process{log: slog.New(slog.DiscardHandler), journal: admin.NewJournal()}, make(fullNode)
	defer p.closing.close()
	if err := awaitOwnNode(ctx, p, node); err != nil {
		t.Fatal(err)
	}
	for _, result := range []error{syscall.ENOSPC, nil} {
		select {
		case node <- result:
		case <-ctx.Done():
			t.Fatal("it has given up")
		}
	}
}
