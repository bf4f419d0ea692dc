package mirror_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/intercept/wal"
)

// A secondary with no free byte catches up if the primary has freed as much as it has written, in
// whichever file and at whichever offset. A host keeps writing meanwhile.
func TestResyncFreesBeforeItWrites(t *testing.T) {
	const amount = 3 * mib
	for _, useMap := range []bool{true, false} {
		r := newRig(t, 1, patient)
		first := create(t, r.fs, root+"/a", nil)
		holed := create(t, r.fs, root+"/b", nil)
		shortened := create(t, r.fs, root+"/c", noise(amount))
		write(t, holed, 2*amount, noise(amount+4*kib))
		r.pair(false)
		r.disconnect()

		must(t, errors.Join(holed.Punch(2*amount, amount), shortened.Truncate(0)))
		write(t, first, 0, noise(amount))
		write(t, holed, 0, noise(amount))

		var needed atomic.Int64
		needed.Store(2 * amount)
		r.b.SetHook(func(op vfstest.Op) error {
			switch {
			case op.Name == "punch":
				needed.Add(-op.N)
			case op.Name == "truncate" && op.Path == root+"/c":
				needed.Add(-amount)
			case op.Name == "write" && needed.Load() > 0:
				return syscall.ENOSPC
			}
			return nil
		})

		hostWrites := func(string, int64, int64) error {
			_, err := first.WriteAt(noise(128*kib), 0)
			return err
		}

		r.attach(r.b)
		must(t, r.link.Resync(t.Context(), mirror.ResyncOptions{UseMap: useMap, ScanOptions: mirror.ScanOptions{Check: hostWrites}}))
		r.handOver()
	}
}

// A hole on the primary may be damage, so the file's owner can repair it before the secondary's
// data is freed.
func TestResyncAnnouncesWhatItFrees(t *testing.T) {
	r, good := newRig(t, 1, patient), noise(3*mib)
	create(t, r.b, root+"/f", good)
	damaged := bytes.Clone(good)
	clear(damaged[8*kib : 2*mib])
	f := create(t, r.fs, root+"/f", damaged).(wal.MirroredFile)

	repair := func(_ string, off, n int64) error {
		p := make([]byte, n)
		if !f.ReadPartner(p, off) {
			return errors.New("the partner does not answer")
		}
		return f.Repair(p, off)
	}

	r.attach(r.b)
	must(t, r.link.Resync(t.Context(), mirror.ResyncOptions{ScanOptions: mirror.ScanOptions{Check: repair}}))
	r.handOver()
	must(t, sameBytes(tree(t, r.b, root)["f"], good))
}
