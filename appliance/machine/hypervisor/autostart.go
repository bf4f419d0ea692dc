package hypervisor

import (
	"context"

	"github.com/digitalocean/go-libvirt"
)

// StopCause says why a machine that should start with its host is off.
type StopCause int

const (
	Intended    StopCause = iota // it runs, has no autostart, or was shut down or saved
	StartFailed                  // as when its disks were not available while the host booted
	Crashed
	Forgotten // libvirt has restarted since
)

// StopCause returns why the machine is off.
func (d Domain) StopCause(ctx context.Context) (cause StopCause, err error) {
	err = d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error {
		autostart, err := l.DomainGetAutostart(dom)
		if err != nil || autostart == 0 {
			return err
		}
		state, reason, err := l.DomainGetState(dom, 0)
		cause = stopCause(libvirt.DomainState(state), libvirt.DomainShutoffReason(reason))
		return err
	})
	return cause, err
}

func stopCause(state libvirt.DomainState, reason libvirt.DomainShutoffReason) StopCause {
	switch {
	case state == libvirt.DomainCrashed:
		return Crashed
	case state != libvirt.DomainShutoff:
		return Intended
	case reason == libvirt.DomainShutoffFailed:
		return StartFailed
	case reason == libvirt.DomainShutoffCrashed, reason == libvirt.DomainShutoffDaemon:
		return Crashed
	case reason == libvirt.DomainShutoffUnknown:
		return Forgotten
	}

	return Intended
}

// Start starts a machine that is off.
func (d Domain) Start(ctx context.Context) error {
	return d.do(ctx, func(l *libvirt.Libvirt, dom libvirt.Domain) error { return l.DomainCreate(dom) })
}
