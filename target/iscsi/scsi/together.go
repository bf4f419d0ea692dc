package scsi

import "github.com/weirstor/weir/target"

// together runs write, which stores what one command stores in several calls of dev. Where the device keeps writes waiting they
// have one turn in the order: none of them is stored behind a write that came after the command. What write needs locked is
// locked before, since others may wait for the turn meanwhile.
func (op *Op) together(write func(dev target.Device) error) error {
	return op.nexus.inTurn(op.nexus.unit.dev, op.through(), write)
}

func (n *Nexus) writeAt(dev target.Device, p []byte, off int64, fua bool) error {
	return n.inTurn(dev, fua, func(dev target.Device) error { return dev.WriteAt(p, off, fua) })
}

// inTurn runs write in a turn of dev, if that has turns. A single call needs one too: it may wait for long, and only a turn knows when
// the initiator has left.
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
