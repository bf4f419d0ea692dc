package clone

import (
	"bytes"
	"testing"

	"github.com/weirstor/weir/intercept/vfs/vfstest"
	"github.com/weirstor/weir/target"
)

// A write with FUA survives a power loss, even in a cached clone and at any position in a batch.
func TestBatchWithFUASurvivesPowerLoss(t *testing.T) {
	for seed := range uint64(12) {
		fs, base := vfstest.NewMem(seed), newMemory(1, size)
		s := hostSet(t, fs, base, true)
		c, err := s.Create(t.Context(), specOf("c", "v"))
		if err != nil {
			t.Fatal(err)
		}

		data := bytes.Repeat([]byte{0xfa}, BlockBytes)
		ops := []target.WriteOp{{Data: data}, {Data: data, Off: BlockBytes}, {Data: data, Off: 2 * BlockBytes}}
		forced := &ops[seed%3]
		forced.FUA = true
		c.Devices()[0].WriteBatch(ops)
		after := hostSet(t, fs.AfterPowerLoss(), base, true)
		_ = s.Close() // its disk has lost power

		if got := contentOf(t, after.Find("c").Devices()[0]); forced.Err != nil || !bytes.HasPrefix(got[forced.Off:], data) {
			t.Errorf("seed %d: the write at %d is lost; its error was %v", seed, forced.Off, forced.Err)
		}

		mustClose(t, after)
	}
}
