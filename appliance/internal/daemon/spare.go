package daemon

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

const (
	spareFile     = "run/spare"
	spareInterval = 10 * time.Second
)

// ReserveForRecords makes Files use a spare when the disk is full, and keeps that spare filled. A
// failover, a cutover and the start of a daemon all depend on small records. The caller holds the
// lock of the data directory, and has started no other component.
func (p *Process) ReserveForRecords() {
	path := filepath.Join(p.Config.Data, spareFile)
	bytes := min(max(reserve.Measure(p.Config.Data).Size/256, 256<<10), 8<<20)
	p.Spare = durable.NewSpare(vfs.OS{}, path, bytes)
	p.Files = p.Files.WithSpare(p.Spare)

	refill := func(context.Context) {
		err := os.MkdirAll(filepath.Dir(path), 0o700)
		if err == nil {
			err = p.Spare.Refill()
		}
		if err != nil {
			p.Log.Debug("cannot reserve space for records", "err", err) // the status reports a full or failing disk
		}
	}

	refill(context.Background())
	p.Closers.Every("space for records", spareInterval, refill)
}
