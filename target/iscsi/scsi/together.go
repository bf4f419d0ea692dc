package scsi

import "github.com/weirstor/weir/target"

// withSharedTurn runs write, which may make several device calls for one command. On a
// target.Queuer the calls share one queue position, so that none of them is stored after a write
// that arrived later than the command. The caller must acquire all locks that write needs
// beforehand, because other writers may be blocked while write runs.
func (op *Op) withSharedTurn(write func(dev target.Device) error) error {
	return op.nexus.inTurn(op.nexus.unit.dev, op.writeThrough(), write)
}

func (n *Nexus) writeAt(dev target.Device, p []byte, off int64, fua bool) error {
	return n.inTurn(dev, fua, func(dev target.Device) error { return dev.WriteAt(p, off, fua) })
}

// inTurn runs write within a target.Turn if dev is a target.Queuer, and directly otherwise. Even a
// single call needs a Turn, because it may wait for a long time and only a Turn notices that the
// initiator has disconnected.
func (n *Nexus) inTurn(dev target.Device, fua bool, write func(dev target.Device) error) error {
	q, ok := dev.(target.Queuer)
	if !ok {
		return write(dev)
	}

	p := q.Turn(n.hungUp)
	p.Take()
	err := write(p)
	p.Leave()

	if err != nil {
		return err
	}
	return p.Await(fua)
}
