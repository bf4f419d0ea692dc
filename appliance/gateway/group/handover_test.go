package group

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// A gateway that waits for a group releases its hosts' writes at the limit, although the cluster
// has stopped answering.
func TestTakeoverHoldsWritesOnlyUntilTheLimit(t *testing.T) {
	path, err := intercept.Create(t.TempDir(), intercept.Options{LogBudget: 1 << 20, SegmentBytes: 128 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer path.Close()
	defer path.Release()

	v, err := path.CreateVolume(intercept.VolumeSpec{Name: "v", Size: 4096, BlockSize: 512})
	if err != nil {
		t.Fatal(err)
	}

	unreachable, err := rpc.Dial(rpc.ClientOptions{Addresses: []string{testenv.Address(t)}, TLS: &tls.Config{}})
	if err != nil {
		t.Fatal(err)
	}
	defer unreachable.Close()

	h := &handovers{Remote: replicate.NewRemote(unreachable), g: &Group{Path: path}, waitUntil: time.Now()}
	h.hold()
	written := make(chan error, 1)
	go func() { written <- v.WriteAt(make([]byte, 512), 0, true) }()

	if _, err := h.OpenSession(t.Context(), replicate.SessionRequest{Takeover: true}); err == nil || h.held {
		t.Fatalf("held = %v after the limit: %v", h.held, err)
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}
}
