package site

import (
	"context"
	"maps"
	"runtime"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/iscsi/initiator"
	nbd "github.com/weirstor/weir/target/nbd/client"
)

// stranger is a host that has an allowed initiator name, but no secret. It keeps trying to attach
// the volumes at every gateway, over both protocols.
type stranger struct {
	mu      sync.Mutex
	targets map[string]string // iSCSI names by volume
}

func startStranger(t *testing.T, portals map[string]portal) *stranger {
	s := &stranger{targets: map[string]string{}}
	var running sync.WaitGroup
	t.Cleanup(running.Wait)

	for gateway, at := range portals {
		running.Go(func() {
			if !dropPrivilege() {
				at.nbd = "" // NBD admits the daemon's own user
			}

			for t.Context().Err() == nil && !t.Failed() {
				for name, target := range s.watched() {
					if at.admits(t.Context(), name, target) {
						t.Errorf("OPEN VOLUME: %s has let a host without the secret attach %s", gateway, name)
					}
				}
				time.Sleep(100 * time.Millisecond)
			}
		})
	}

	return s
}

// dropPrivilege makes nobody the owner of the sockets that this goroutine creates, which needs root.
// The goroutine's thread ends with it.
func dropPrivilege() bool {
	const nobody = 65534
	runtime.LockOSThread()
	_ = unix.Setfsuid(nobody) // only the next call shows a failure; see setfsuid(2)
	uid, _ := unix.SetfsuidRetUid(nobody)
	return uid == nobody
}

func (s *stranger) watch(v *volume) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.targets[v.name] = v.target
}

func (s *stranger) watched() map[string]string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.targets)
}

// portal holds the addresses at which a gateway serves hosts.
type portal struct{ iscsi, nbd string }

func (p portal) admits(ctx context.Context, volume, target string) bool {
	if session, err := initiator.Dial(ctx, p.iscsi, target, initiator.Options{Name: initiatorName(1)}); err == nil {
		_ = session.Logout()
		return true
	}
	if conn, err := nbd.Dial(p.nbd, volume); err == nil {
		_ = conn.Close()
		return true
	}
	return false
}
