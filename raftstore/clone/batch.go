package clone

import (
	"fmt"

	"github.com/weirstor/weir/target"
)

var _ target.BatchWriter = (*Device)(nil)

// WriteBatch implements target.BatchWriter. If the writes must be durable, they share one flush.
func (d *Device) WriteBatch(ops []target.WriteOp) {
	stored, durable := 0, !d.cached
	for i := range ops {
		op := &ops[i]
		if op.Err = d.store(op.Off, int64(len(op.Data)), func(o *overlay) error { return o.write(op.Data, op.Off) }); op.Err == nil {
			stored++
			durable = durable || op.FUA
		}
	}

	if stored == 0 || !durable {
		return
	}

	if err := d.Flush(); err != nil {
		for i := range ops {
			if ops[i].Err == nil {
				ops[i].Err = err
			}
		}
	}
}

// store runs do, which modifies [off, off+n). The change survives a process crash, but is not
// flushed.
func (d *Device) store(off, n int64, do func(*overlay) error) error {
	leave, err := d.enter(off, n, true)
	if err != nil {
		return err
	}
	defer leave()
	if err := do(d.over); err != nil {
		return fmt.Errorf("%s: %w", d.name, err)
	}
	return nil
}
