package vm

import (
	"testing"

	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

func TestAllocatedIgnoresZeroes(t *testing.T) {
	const data = 8 << 20
	v := vmtest.New(t, vmtest.Options{Formats: []string{"qcow2", "raw"}, Size: 32 << 20})
	for i, image := range v.Images {
		v.Tool("qemu-io", "-f", v.Formats[i], "-c", "write -P 1 0 4M", "-c", "write -P 0 4M 12M", image)
	}
	v.Start()
	found, err := Check(t.Context(), Config{QMP: v.QMP}, false)
	if got := found.Allocated; got > data || got < data/2 {
		t.Errorf("the estimate for %d bytes of data is %d: %v", data, got, err)
	}
}
