package ingest

import (
	"testing"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/replicate/chain"
)

func TestWorkOf(t *testing.T) {
	for runs, want := range map[uint64]int64{8192: 32 << 20, 32: 0} {
		c := &chain.Commit{Volumes: make([]chain.VolumeState, 1)}
		data, zero := &c.Volumes[0].Counts[classify.SmallData], &c.Volumes[0].Counts[classify.ZeroBlock]
		data.HostBytes, data.ShareBytes, data.Chunks = 32<<20, 1<<16, runs
		zero.HostBytes, zero.ShareBytes, zero.Chunks = 1<<40, 1<<40, 1
		if got := workOf(c); got != (pointWork{changed: 1 << 16, blocks: 32 << 20, scattered: want}) {
			t.Errorf("%d runs: %+v, want %d scattered", runs, got, want)
		}
	}
}
