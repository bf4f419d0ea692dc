package iscsi_test

import (
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/memory"
)

type fencedDevice struct {
	target.Device
	fenced atomic.Bool
}

func (d *fencedDevice) Fenced() bool { return d.fenced.Load() }

func TestFencedVolumeReportsWriteProtection(t *testing.T) {
	dev := &fencedDevice{Device: memory.New(mib, 512)}
	addr, _ := serve(t, new(shelf).with("v", dev), iscsi.Options{})
	s := dial(t, addr, "v", initiator.Options{})
	for _, fenced := range []bool{false, true} {
		dev.fenced.Store(fenced)
		header := make([]byte, 4)
		if r, err := s.Command([]byte{0x1a, 0, 0x3f, 0, 4, 0}, nil, header); err != nil || r.Err() != nil {
			t.Fatal(err, r.Err())
		}
		if protected := header[2]&0x80 != 0; protected != fenced {
			t.Errorf("fenced: %t, but MODE SENSE reports write protection: %t", fenced, protected)
		}
	}
}
