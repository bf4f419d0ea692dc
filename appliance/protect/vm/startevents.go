package vm

import (
	"context"
	"errors"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/target/backoff"
)

var reconnectDelays = backoff.Policy{First: 250 * time.Millisecond, Max: 10 * time.Second}

// WatchStarts calls TrackStart as soon as libvirt reports a start, until ctx ends. It only listens,
// so the VM never waits for it. It is safe for concurrent use with all methods.
func (s *Source) WatchStarts(ctx context.Context) {
	for s.config.Libvirt != "" {
		select {
		case <-ctx.Done():
			return
		case <-s.starts.armed:
		}
		for delay := time.Duration(0); len(s.starts.images()) > 0 && backoff.Sleep(ctx, delay) == nil; delay = reconnectDelays.Next(delay) {
			// The rounds report a libvirt that fails.
			_ = withEvents(ctx, s.config, func(id libvirt.UUID, events <-chan libvirt.DomainEventLifecycleMsg) error {
				return s.awaitStart(ctx, id, events)
			})
		}
	}
}

// withEvents calls handle with the VM's UUID and the events of all VMs. The channel is closed when
// ctx or the connection ends.
func withEvents(ctx context.Context, c Config, handle func(libvirt.UUID, <-chan libvirt.DomainEventLifecycleMsg) error) error {
	id, err := virt.ParseUUID(c.UUID)
	if err != nil {
		return err
	}

	conn, err := virt.Connect(ctx, c.Libvirt)
	if err != nil {
		return err
	}
	defer conn.Disconnect()

	listening, stop := context.WithCancel(ctx)
	defer stop()

	var events <-chan libvirt.DomainEventLifecycleMsg
	err = conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		events, err = l.LifecycleEvents(listening)
		return err
	})
	if err != nil {
		return err
	}
	defer func() {
		stop()
		for range events { // the client blocks on an event that nobody receives
		}
	}()
	return handle(id, events)
}

// awaitStart handles the VM's events until it has no known images left, or the connection ends.
func (s *Source) awaitStart(ctx context.Context, id libvirt.UUID, events <-chan libvirt.DomainEventLifecycleMsg) error {
	for due := true; ; { // the start may have preceded the subscription
		if due {
			if err := s.TrackStart(ctx); err != nil && ctx.Err() == nil {
				s.log.Info("a disk may have to be read again after the VM's start", "machine", s.machine, "err", err)
			}
		}

		if len(s.starts.images()) == 0 {
			return nil
		}

		event, open := <-events
		if !open {
			return errors.New("the connection to libvirt has ended")
		}

		kind := libvirt.DomainEventType(event.Event)
		due = event.Dom.UUID == id && (kind == libvirt.DomainEventStarted || kind == libvirt.DomainEventResumed)
	}
}
