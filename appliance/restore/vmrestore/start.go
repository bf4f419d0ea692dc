package vmrestore

import (
	"context"

	"github.com/digitalocean/go-libvirt"
)

// ForgetMigration makes libvirt forget that the domain has migrated away, so that rounds read its
// images again. Only an attempt to start it does that without losing its snapshots. The guest does
// not run.
func ForgetMigration(ctx context.Context, t Target) error {
	return t.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		if d.running() || libvirt.DomainShutoffReason(d.reason) != libvirt.DomainShutoffMigrated {
			return nil
		}
		if _, err := l.DomainCreateWithFlags(d.handle, uint32(libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)); err != nil {
			return nil // its images may be lost
		}
		return l.DomainDestroy(d.handle)
	})
}
