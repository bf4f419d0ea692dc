package scsi

import "github.com/weirstor/weir/target"

// together runs write, which stores what one command stores in several calls of dev. Where the device keeps writes waiting they
// have one turn in the order: none of them is stored behind a write that came after the command. What write needs locked is
// locked before, since others may wait for the turn meanwhile.
func (op *Op) together(write func(dev target.Device) error) error {
	dev := op.nexus.unit.dev
	q, ok := dev.(target.Queuer)
	if !ok {
		return write(dev)
	}
	p := q.Turn(nil)
	p.Take()
	err := write(p)
	p.Leave()
	if err != nil {
		return err
	}
	return p.Await(op.through())
}
