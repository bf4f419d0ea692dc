package vm

import (
	"context"
	"crypto/rand"

	"github.com/digitalocean/go-libvirt"
)

// offPeriod identifies a period in which libvirt has reported no start of a VM, and no report can
// have been missed.
type offPeriod struct {
	name   string
	cancel context.CancelFunc
	ended  chan struct{} // nil before the first period
}

// id returns the name of the present period, and begins one if there is none.
func (p *offPeriod) id(ctx context.Context, c Config) (string, error) {
	select {
	case <-p.ended:
	default:
		if p.ended != nil {
			return p.name, nil
		}
	}

	listening, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()

	ended, subscribed := make(chan struct{}), make(chan error, 2)
	*p = offPeriod{name: rand.Text(), cancel: cancel, ended: ended}

	go func() {
		defer cancel()
		defer close(ended)
		subscribed <- withEvents(listening, c, func(id libvirt.UUID, events <-chan libvirt.DomainEventLifecycleMsg) error {
			subscribed <- nil
			for event := range events {
				if event.Dom.UUID == id && libvirt.DomainEventType(event.Event) == libvirt.DomainEventStarted {
					break
				}
			}
			return nil
		})
	}()

	return p.name, <-subscribed
}

// end ends the present period, if there is one.
func (p *offPeriod) end() {
	if p.ended != nil {
		p.cancel()
		<-p.ended
	}
}
