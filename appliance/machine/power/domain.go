package power

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/target/backoff"
)

// Domain identifies a VM. Each method makes its own connection, and can be repeated.
type Domain struct {
	Libvirt string // URI
	UUID    string // 32 hexadecimal digits
}

func (d Domain) do(ctx context.Context, calls func(*libvirt.Libvirt, libvirt.Domain) error) error {
	id, err := virt.ParseUUID(d.UUID)
	if err != nil {
		return err
	}
	return virt.Call(ctx, d.Libvirt, func(l *libvirt.Libvirt) error {
		dom, err := l.DomainLookupByUUID(id)
		if err != nil {
			return err
		}
		return calls(l, dom)
	})
}

// stateOf returns DomainShutoff, DomainPaused or DomainRunning. A VM that waits for its disk or for
// a job counts as running.
func stateOf(l *libvirt.Libvirt, dom libvirt.Domain) (libvirt.DomainState, error) {
	code, reason, err := l.DomainGetState(dom, 0)
	for err == nil && libvirt.DomainState(code) == libvirt.DomainShutdown { // its process is ending
		time.Sleep(exitPoll)
		code, reason, err = l.DomainGetState(dom, 0)
	}
	if state := libvirt.DomainState(code); state == libvirt.DomainShutoff || state == libvirt.DomainPaused && libvirt.DomainPausedReason(reason) == libvirt.DomainPausedUser {
		return state, err
	}
	return libvirt.DomainRunning, err
}

// Description is the state of a domain.
type Description struct {
	Name      string
	On        bool // it has a QEMU process
	Autostart bool
	Planned   bool // the run of a recovery plan has defined it
}

// Describe returns the domain's state.
func (d Domain) Describe(ctx context.Context) (out Description, err error) {
	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		state, stateErr := stateOf(l, dom)
		autostart, autostartErr := l.DomainGetAutostart(dom)
		_, err := l.DomainGetMetadata(dom, int32(libvirt.DomainMetadataElement), libvirt.OptString{hostconfig.MetadataNamespace}, libvirt.DomainAffectCurrent)
		out = Description{
			Name:      dom.Name,
			On:        state != libvirt.DomainShutoff,
			Autostart: autostart != 0,
			Planned:   err == nil,
		}

		if virt.HasCode(err, libvirt.ErrNoDomainMetadata) {
			err = nil
		}
		return errors.Join(stateErr, autostartErr, err)
	})
	return out, err
}

// SetAutostart sets whether the VM starts when its host boots.
func (d Domain) SetAutostart(ctx context.Context, on bool) error {
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		if on {
			return l.DomainSetAutostart(dom, 1)
		}
		return l.DomainSetAutostart(dom, 0)
	})
}

// Start starts a VM that is off, and resumes one that is paused.
func (d Domain) Start(ctx context.Context) error {
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		switch state, err := stateOf(l, dom); {
		case err != nil || state == libvirt.DomainRunning:
			return err
		case state == libvirt.DomainPaused:
			return l.DomainResume(dom)
		}
		return l.DomainCreate(dom)
	})
}

// StartAfter is like Start, but if the VM is off, it calls prepare between the start of QEMU and
// that of the guest. The guest starts even if prepare fails or ctx ends.
func (d Domain) StartAfter(ctx context.Context, prepare func(context.Context)) error {
	created := false
	err := d.do(context.WithoutCancel(ctx), func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		state, err := stateOf(l, dom)
		if created = err == nil && state == libvirt.DomainShutoff; created {
			_, err = l.DomainCreateWithFlags(dom, uint32(libvirt.DomainStartPaused))
		}
		return err
	})
	if err != nil {
		return err
	}

	if created {
		preparing, cancel := context.WithTimeout(ctx, prepareMax)
		defer cancel()
		prepare(preparing)
	}

	return d.Start(context.WithoutCancel(ctx))
}

// Undefine removes the definition of a VM that is off. It keeps the file of UEFI variables, which
// is a standby disk.
func (d Domain) Undefine(ctx context.Context) error {
	err := d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		if state, err := stateOf(l, dom); err != nil {
			return err
		} else if state != libvirt.DomainShutoff {
			return fmt.Errorf("domain %s was started again at the standby site, but its machine lives at home now; save what you need from it, and power it off", dom.Name)
		}
		return l.DomainUndefineFlags(dom, libvirt.DomainUndefineKeepNvram|libvirt.DomainUndefineManagedSave|libvirt.DomainUndefineSnapshotsMetadata)
	})
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		return nil
	}
	return err
}

const (
	haltMax       = time.Hour // the failback gives up earlier
	prepareMax    = 30 * time.Second
	exitMax       = 2 * time.Minute
	exitPoll      = 50 * time.Millisecond
	haltPoll      = 500 * time.Millisecond
	firstReadWait = 3 * time.Second
	pressInterval = 5 * time.Second // a guest that is still booting misses the power button
)

// Halt shuts the guest down, and returns when the VM is paused or off. It leaves a paused VM as it
// is.
func (d Domain) Halt(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, haltMax)
	defer cancel()

	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		listening, stop := context.WithCancel(ctx)
		defer stop()

		resets, err := l.SubscribeEvents(listening, libvirt.DomainEventIDReboot, nil)
		if err != nil {
			return err
		}
		defer func() {
			stop()
			for range resets { // the client blocks on an event that nobody receives
			}
		}()

		for pressed := (time.Time{}); ; {
			if state, err := stateOf(l, dom); err != nil || state != libvirt.DomainRunning {
				return err
			}

			if time.Since(pressed) > pressInterval {
				if err := requestShutdown(l, dom, !pressed.IsZero()); err != nil {
					return fmt.Errorf("shutting down domain %s: %w", dom.Name, err)
				}
				pressed = time.Now()
			}

			select {
			case event, open := <-resets:
				if !open {
					return errors.New("the connection to libvirt has ended")
				}
				if reset, ok := event.(*libvirt.DomainEventCallbackRebootMsg); ok && reset.Msg.Dom.UUID == dom.UUID {
					return l.DomainSuspend(dom)
				}
			case <-time.After(haltPoll):
			}
		}
	})
}

// HaltWithin is like Halt, but pauses a guest that has not shut down after patience.
func (d Domain) HaltWithin(ctx context.Context, patience time.Duration) error {
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := d.Halt(waiting); err == nil || waiting.Err() == nil || ctx.Err() != nil {
		return err
	}
	return d.do(ctx, (*libvirt.Libvirt).DomainSuspend)
}

// HaltGuest is like Halt, but fails if the guest has not shut down after patience. A VM that has
// never read from a disk has no operating system that could shut down, and is paused instead.
func (d Domain) HaltGuest(ctx context.Context, patience time.Duration) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	// A migration resets the counter, so the guest first gets time to read for its shutdown.
	watcher.Go(func() {
		if backoff.Sleep(waiting, firstReadWait) != nil {
			return
		}
		_ = d.do(waiting, func(l *libvirt.Libvirt, dom libvirt.Domain) error { // after a failure, Halt times out
			if reads, _, _, _, _, err := l.DomainBlockStats(dom, ""); err != nil || reads > 0 {
				return err
			}
			return l.DomainSuspend(dom)
		})
	})

	err := d.Halt(waiting)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		return fmt.Errorf("the guest has not shut down within %s", patience)
	}
	return err
}

// Resume resumes a VM that is paused, and leaves any other as it is.
func (d Domain) Resume(ctx context.Context) error {
	err := d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		if state, err := stateOf(l, dom); err != nil || state != libvirt.DomainPaused {
			return err
		}
		return l.DomainResume(dom)
	})
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		return nil
	}
	return err
}

// AwaitOff waits for the end of QEMU after OffAfter.
func (d Domain) AwaitOff(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, exitMax)
	defer cancel()
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		for ; ; time.Sleep(exitPoll) {
			if state, err := stateOf(l, dom); err != nil || state == libvirt.DomainShutoff {
				return err
			}
		}
	})
}

// requestShutdown presses the power button. Some guests ignore it, so a repeated request also goes
// to the guest agent.
func requestShutdown(l *libvirt.Libvirt, dom libvirt.Domain, repeated bool) error {
	if err := l.DomainReboot(dom, libvirt.DomainRebootAcpiPowerBtn); err != nil || !repeated {
		return err
	}
	const noWait = 0                                                                // the command has no reply
	_, _ = l.QEMUDomainAgentCommand(dom, `{"execute":"guest-shutdown"}`, noWait, 0) // the VM need not have an agent
	return nil
}

// activity changes whenever a VM is started or writes to a disk.
type activity struct {
	state  libvirt.DomainState
	run    int32
	writes int64
}

func activityOf(l *libvirt.Libvirt, dom libvirt.Domain) (a activity, err error) {
	a.run = dom.ID
	if a.state, err = stateOf(l, dom); err == nil && a.state == libvirt.DomainPaused {
		_, _, a.writes, _, _, err = l.DomainBlockStats(dom, "")
	}
	return a, err
}

// OffAfter halts the VM, calls read, and powers the VM off. It fails and leaves the VM on if that
// may have written since before read.
func (d Domain) OffAfter(ctx context.Context, read func() error) error {
	if err := d.Halt(ctx); err != nil {
		return err
	}

	var before activity
	if err := d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) (err error) {
		before, err = activityOf(l, dom)
		return err
	}); err != nil {
		return err
	}

	if err := read(); err != nil {
		return err
	}

	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		switch now, err := activityOf(l, dom); {
		case err != nil:
			return err
		case now != before || now.state == libvirt.DomainRunning:
			return fmt.Errorf("another program has started, resumed or stopped domain %s during its last round", dom.Name)
		case now.state == libvirt.DomainShutoff:
			return nil
		}

		// Unlike DomainDestroy, this does not wait until the process has freed its memory. QEMU may
		// end before it replies.
		if _, err := l.QEMUDomainMonitorCommand(dom, `{"execute":"quit"}`, 0); err == nil {
			return nil
		}
		if err := l.DomainDestroy(dom); !virt.HasCode(err, libvirt.ErrOperationInvalid) {
			return err
		}
		return nil
	})
}
