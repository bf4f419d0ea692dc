package node

import (
	"context"
	"log/slog"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

// fullNode is a node whose writes block until the test sends their result.
type fullNode chan error

func (fullNode) IsOnlyMember() bool { return true }

// WaitReady returns the timeout error without waiting for the timeout.
func (fullNode) WaitReady(ctx context.Context) error {
	if end, ok := ctx.Deadline(); !ok || time.Until(end) > ownNodeTimeout {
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

// Startup neither waits for a node with a full disk nor fails because of it. The replication factor
// is applied once there is space.
func TestUpDoesNotWaitForReplicas(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	p, node := &daemon.Process{Log: slog.New(slog.DiscardHandler), EventLog: admin.NewEventLog()}, make(fullNode)
	defer p.Closers.Close()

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
