package interceptor

import (
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestCallsThatReadWholeDisksHaveNoDeadline(t *testing.T) {
	for method, want := range map[string]bool{
		rpc.Provider_VerifyDisk_FullMethodName: false,
		rpc.Points_RepairDisk_FullMethodName:   false,
		rpc.Provider_WaitPoint_FullMethodName:  true,
		rpc.Provider_Status_FullMethodName:     true,
	} {
		ctx, cancel := withDefaultDeadline(t.Context(), method)
		if _, got := ctx.Deadline(); got != want {
			t.Errorf("%s has a deadline: %v", method, got)
		}
		cancel()
	}
}
