package iscsi_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/memory"
)

// queuing is a target.Queuer that counts the awaited turns that can detect a disconnected
// initiator.
type queuing struct {
	target.Device
	intakes target.Intakes
	watched atomic.Int32
}

func (q *queuing) Waiting() bool            { return false }
func (q *queuing) Intakes() *target.Intakes { return &q.intakes }

func (q *queuing) Turn(hungUp func() bool) target.Turn { return &queuingTurn{q.Device, q, hungUp} }

type queuingTurn struct {
	target.Device
	of     *queuing
	hungUp func() bool
}

func (t *queuingTurn) Take()                           {}
func (t *queuingTurn) Leave()                          {}
func (t *queuingTurn) WriteBatch(ops []target.WriteOp) { target.WriteBatch(t.Device, ops) }

func (t *queuingTurn) Await(bool) error {
	if t.hungUp == nil || t.hungUp() {
		return errors.New("the turn does not see its initiator")
	}
	t.of.watched.Add(1)
	return nil
}

// Any write may have to wait in the device, which drops it only if it can see that the initiator
// has left (G12).
func TestEveryWriteHasATurn(t *testing.T) {
	dev := &queuing{Device: memory.New(mib, 512)}
	addr, _ := serve(t, new(shelf).with("v", dev), iscsi.Options{})
	s, block := dial(t, addr, "v", initiator.Options{}), make([]byte, 512)
	for name, cdb := range map[string][]byte{
		"WRITE":            {0: 0x2a, 8: 1, 9: 0},
		"WRITE with FUA":   {0: 0x2a, 1: 0x08, 8: 1, 9: 0},
		"WRITE SAME":       {0: 0x41, 8: 8, 9: 0},
		"WRITE AND VERIFY": {0: 0x2e, 8: 1, 9: 0},
	} {
		if _, err := s.Command(cdb, block, nil); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if n := dev.watched.Swap(0); n != 1 {
			t.Errorf("%s has %d turns, want 1", name, n)
		}
	}
}

// slowStore blocks the second unit while it loads its reservations.
type slowStore struct {
	loads          atomic.Int32
	entered, leave chan struct{}
}

func (s *slowStore) Load([16]byte) ([]byte, error) {
	if s.loads.Add(1) == 2 {
		close(s.entered)
		<-s.leave
	}
	return nil, nil
}

func (*slowStore) Save([16]byte, []byte) error { return nil }

// A device checks for a disconnected initiator while it blocks all its writers, so the check must
// not wait for a login.
func TestHungUpWaitsForNoLogin(t *testing.T) {
	store := &slowStore{entered: make(chan struct{}), leave: make(chan struct{})}
	addr, _ := serve(t, new(shelf).with("v", &queuing{Device: memory.New(mib, 512)}).with("w", memory.New(mib, 512)),
		iscsi.Options{Reservations: store})
	s := dial(t, addr, "v", initiator.Options{})

	done := make(chan error, 1)
	go func() {
		other, err := initiator.Dial(t.Context(), addr, iscsi.IQN("w"), initiator.Options{})
		if err == nil {
			err = other.Logout()
		}
		done <- err
	}()

	<-store.entered
	late := time.AfterFunc(10*time.Second, func() { close(store.leave) })
	err := s.WriteAt(make([]byte, 512), 0, true)

	if late.Stop() {
		close(store.leave)
	} else {
		t.Error("the write has waited for the login to another target")
	}

	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
}
