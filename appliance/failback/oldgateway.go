package failback

import "context"

// WithholdVolumes returns the orders that a gateway without Report.Volumes may get. Such a gateway
// would treat attached volumes as a VM, so their tasks wait, with an error that asks for the
// upgrade. It can end a canceled failback, in which it has changed nothing.
func (c *Coordinator) WithholdVolumes(ctx context.Context, gateway Caller, orders []Order) (allowed []Order, err error) {
	tooOld := Activity{Error: "it needs release 0.6.0 to fail attached volumes back; upgrade it, and the failback continues"}
	var waiting []Update
	for _, o := range orders {
		switch {
		case !o.Served || o.Canceled:
			allowed = append(allowed, o)
		case o.Task != "":
			waiting = append(waiting, Update{Failback: o.Failback, Group: o.Group, Task: o.Task, Activity: tooOld})
		}
	}

	if len(waiting) > 0 {
		_, err = c.Exchange(ctx, gateway, Report{Updates: waiting})
	}
	return allowed, err
}
