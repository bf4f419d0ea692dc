package daemon

import (
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/admin/api"
)

// pairing keeps a gateway from becoming one of a pair while a request creates something that cannot
// be mirrored.
type pairing struct {
	inPair   atomic.Bool
	requests sync.RWMutex // read-locked by such requests
}

// InPair reports whether the gateway is one of a pair, whether or not its partner is reachable.
func (s *Process) InPair() bool { return s.pairing.inPair.Load() }

// SetInPair sets the result of InPair without any check.
func (s *Process) SetInPair(in bool) { s.pairing.inPair.Store(in) }

// EnterPair makes the gateway one of a pair unless check returns an error. No request that
// BeginUnmirrored admits overlaps it.
func (s *Process) EnterPair(check func() error) error {
	if !s.pairing.requests.TryLock() {
		return api.Advise(fmt.Errorf("%w: another request is changing the gateway's volumes", api.ErrConflict), "try again when it has ended")
	}
	defer s.pairing.requests.Unlock()
	if err := check(); err != nil {
		return err
	}
	s.SetInPair(true)
	return nil
}

// Unmirrored is a feature that a pair does not offer.
type Unmirrored struct{ reason, advice string }

// The features that a pair refuses.
var (
	CachedWrites = Unmirrored{"cached writes are not available in a pair, because a takeover would lose them",
		"keep the writes stable, or serve the volume from a single gateway"}
	Adoption = Unmirrored{"a pair cannot adopt an image or a device, because only the data directory is mirrored",
		api.Step("copy it into a new volume instead, with", "weir volume import VOLUME FILE")}
	RestoreOntoDisks = Unmirrored{"a pair cannot restore a group onto existing disks, because only the data directory is mirrored",
		"restore it without --disk, or at a single gateway"}
	NoLocalCopy = Unmirrored{"a pair must keep a local copy of each VM, because only one of its gateways can read the VM's disks",
		"protect the VM with --local-copy full, or at a single gateway"}
	ClonePlaces = Unmirrored{"a pair cannot keep a clone in a file or device of its own, because only the data directory is mirrored",
		"create the clone without --place, or at a provider node"}
)

// BeginUnmirrored admits a request that uses a feature, or refuses it in a pair. It admits every
// request for which used is false. Unless there is an error, the caller must call end when the
// request's result is visible.
func (s *Process) BeginUnmirrored(feature Unmirrored, used bool) (end func(), err error) {
	if !used {
		return func() {}, nil
	}
	s.pairing.requests.RLock()
	if s.InPair() {
		s.pairing.requests.RUnlock()
		return nil, api.Advise(fmt.Errorf("%w: %s", api.ErrConflict, feature.reason), "%s", feature.advice)
	}
	return s.pairing.requests.RUnlock, nil
}
