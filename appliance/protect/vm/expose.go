package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/nbd/client"
)

// Expose lets rounds read those disks of a stopped VM that only libvirt can open, until done is
// called. Their locks can keep the VM from starting.
func Expose(ctx context.Context, c Config) (done func(), _ error) { return expose(ctx, c, forRounds) }

func expose(ctx context.Context, c Config, access Access) (done func(), _ error) {
	var servers []*DiskServer
	done = func() {
		for _, s := range servers {
			s.Close()
		}
	}

	inv, err := (&Source{config: c}).inspectHypervisor(ctx)
	if err != nil || inv.Running {
		return done, nil // a round reports the error
	}

	for _, d := range inv.images() {
		if err := inspectImage(ctx, &d); err == nil || d.Element == nil || errors.Is(err, os.ErrNotExist) {
			continue
		}
		s := StorageOf(d.Element)
		s.Path = d.Image
		server, err := ServeDisk(ctx, c, s, access, 0)
		if err != nil {
			done()
			return nil, err
		}
		servers = append(servers, server)
	}

	return done, nil
}

// endOwnServers ends the servers that a round has left behind.
func endOwnServers(ctx context.Context, c Config) error {
	return virt.Call(ctx, c.Libvirt, func(l *libvirt.Libvirt) error {
		servers, err := diskServers(l, diskServerPrefix+c.UUID)
		for _, d := range servers {
			if strings.Contains(d.Name, string(forOneRound)) {
				destroyErr := l.DomainDestroy(d)
				err = errors.Join(err, destroyErr)
			}
		}
		return err
	})
}

// inspectStopped is like inspectImage, but also accepts a disk that Expose serves. With
// protect.ErrParked, the disk has no stamp.
func inspectStopped(ctx context.Context, c Config, d *disk) error {
	unreadable := inspectImage(ctx, d)
	if unreadable == nil || d.Element == nil {
		return unreadable
	}

	err := virt.Call(ctx, c.Libvirt, func(l *libvirt.Libvirt) error {
		servers, err := diskServers(l, serverName(c.UUID, StorageOf(d.Element).Source, forRounds))
		if len(servers) > 0 {
			d.Socket, err = l.DomainGetMetadata(servers[0], int32(libvirt.DomainMetadataDescription), nil, libvirt.DomainAffectLive)
		}
		return err
	})
	if err == nil && d.Socket == "" && needsServer(*d, unreadable) {
		d.Stamp = ""
		return fmt.Errorf("%w, so %w", unreadable, protect.ErrParked)
	}

	if err != nil || d.Socket == "" {
		return unreadable
	}

	export, err := client.Open(ctx, serverPlace(d.Socket))
	if err != nil {
		return err
	}

	written, err := WriteStamp(d.Image)
	d.Size, d.Stamp, d.Changed, d.Stored = export.Size, d.Socket+written, time.Now(), nil
	d.OnDevice = err != nil || IsDevice(d.Image)
	return export.Close()
}
