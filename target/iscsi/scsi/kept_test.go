package scsi_test

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/target/iscsi/scsi"
)

// setCache sends MODE SELECT(6) with the caching page and WCE.
func setCache(n *scsi.Nexus, on bool) *scsi.Op {
	list := append([]byte{0, 0, 0, 0}, do(n, []byte{0x1a, 0x08, 0x08, 0, 255}, nil).In[4:]...)
	list[4+2] &^= 0x04
	if on {
		list[4+2] |= 0x04
	}
	return do(n, []byte{0x15, 0x10, 0, 0, byte(len(list))}, list)
}

func cached(t *testing.T, n *scsi.Nexus) bool {
	t.Helper()
	op := do(n, []byte{0x1a, 0x08, 0x08, 0, 255}, nil)
	want(t, "mode sense", op, 0)
	return op.In[4+2]&0x04 != 0
}

// An initiator that has disabled the write cache does not flush, so the setting must survive resets
// and restarts of the target.
func TestWriteCacheIsKept(t *testing.T) {
	k := new(keeper)
	u, a, _ := unit(t, disk(), scsi.Identity{Modes: k})
	want(t, "switch the cache off", setCache(a, false), 0)
	u.Reset()
	do(a, testUnitReady, nil)

	if cached(t, a) {
		t.Error("the cache is on after a reset of the unit")
	}

	_, a, _ = unit(t, disk(), scsi.Identity{Modes: k})
	if cached(t, a) {
		t.Error("the cache is on after a restart")
	}

	k.err = errors.New("disk full")
	want(t, "a choice that cannot be kept", setCache(a, true), scsi.InternalTargetFailure)
	if cached(t, a) {
		t.Error("a choice that could not be kept holds")
	}

	k.err = nil
	want(t, "switch the cache on", setCache(a, true), 0)
	if _, a, _ = unit(t, disk(), scsi.Identity{Modes: k}); !cached(t, a) {
		t.Error("the cache is off after it was switched on")
	}

	k.record = []byte("{")
	if _, err := scsi.NewUnit(disk(), scsi.Identity{Modes: k}); err == nil {
		t.Error("a damaged record is taken for none")
	}
}
