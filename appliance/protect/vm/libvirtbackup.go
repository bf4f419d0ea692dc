package vm

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/target/backoff"
)

// libvirtJobPrefix starts the IDs that libvirt gives the block jobs of a backup: backup-DISK-NODE.
const libvirtJobPrefix = "backup-"

func (v *libvirtVM) beginBackup(ctx context.Context, socket string, disks []disk, scratch []string) error {
	pull := &libvirtxml.DomainBackupPull{
		Server: &libvirtxml.DomainBackupPullServer{UNIX: &libvirtxml.DomainBackupPullServerUNIX{Socket: socket}},
		Disks:  &libvirtxml.DomainBackupPullDisks{},
	}

	for i, d := range disks {
		pull.Disks.Disks = append(pull.Disks.Disks, libvirtxml.DomainBackupPullDisk{
			Name:    d.Name,
			Backup:  "yes",
			Driver:  &libvirtxml.DomainBackupDiskDriver{Type: "qcow2"},
			Scratch: &libvirtxml.DomainDiskSource{File: &libvirtxml.DomainDiskSourceFile{File: scratch[i]}},
		})
	}

	text, err := (&libvirtxml.DomainBackup{Pull: pull}).Marshal()
	if err != nil {
		return err
	}
	if err := checkListable(ctx, v); err != nil { // libvirt lists the nodes before it looks for conflicting jobs
		return err
	}

	return v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		return l.DomainBackupBegin(v.domain, text, nil, libvirt.DomainBackupBeginReuseExternal)
	})
}

// operation reports whether the domain has a job, and which operation that job performs. The
// operation is unknown after a restart of libvirt.
func (v *libvirtVM) operation(ctx context.Context) (active bool, op libvirt.DomainJobOperation, err error) {
	var kind int32
	var stats []libvirt.TypedParam
	err = v.conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		kind, stats, err = l.DomainGetJobStats(v.domain, 0)
		return err
	})

	for _, p := range stats {
		if value, ok := p.Value.I.(int32); ok && p.Field == "operation" {
			op = libvirt.DomainJobOperation(value)
		}
	}
	return libvirt.DomainJobType(kind) != libvirt.DomainJobNone, op, err
}

// job reports whether the domain has a job, and whether that may be a backup. A failed query counts
// as both, because libvirt refuses it during some jobs.
func (v *libvirtVM) job(ctx context.Context) (active, backup bool) {
	active, op, err := v.operation(ctx)
	active = active || err != nil
	return active, active && (op == libvirt.DomainJobOperationStrUnknown || op == libvirt.DomainJobOperationStrBackup)
}

// mayCreateImages must not count every failed query, as busy does, because libvirt also refuses
// the query during operations that create no image.
func (v *libvirtVM) mayCreateImages(ctx context.Context) bool {
	_, op, err := v.operation(ctx)
	noStatisticsYet := virt.HasCode(err, libvirt.ErrInternalError) // libvirt's answer while a backup begins
	return noStatisticsYet || op == libvirt.DomainJobOperationStrSnapshot || op == libvirt.DomainJobOperationStrBackup
}

func (v *libvirtVM) busy(ctx context.Context) bool {
	active, _ := v.job(ctx)
	return active
}

// ownsBackup reports whether the domain has a backup job that this protection has begun. libvirt
// logs an error if it has none.
func (v *libvirtVM) ownsBackup(ctx context.Context) (bool, error) {
	var backup libvirtxml.DomainBackup
	err := v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		text, err := l.DomainBackupGetXMLDesc(v.domain, 0)
		if err != nil {
			return err
		}
		return backup.Unmarshal(text)
	})
	if virt.HasCode(err, libvirt.ErrNoDomainBackup, libvirt.ErrOperationInvalid) { // the second: the VM has stopped
		return false, nil
	}
	if err != nil || backup.Pull == nil || backup.Pull.Server == nil || backup.Pull.Server.UNIX == nil {
		return false, err
	}
	return strings.HasPrefix(filepath.Base(backup.Pull.Server.UNIX.Socket), v.config.prefix()), nil
}

func (v *libvirtVM) endBackup(ctx context.Context) error {
	const pollsPerCheck = 100 // a command that has waited for the backup may begin its own job at once
	for polls := 0; ; polls++ {
		switch active, backup := v.job(ctx); {
		case !active:
			return v.endForgottenBackup(ctx)
		case !backup:
			return nil
		}

		if polls%pollsPerCheck == 0 {
			if ours, err := v.ownsBackup(ctx); !ours || err != nil {
				return err
			}
			if polls > 0 {
				v.reportEndedJobs(ctx)
			}
		}

		if polls == 0 {
			if err := v.conn.Do(ctx, func(l *libvirt.Libvirt) error { return l.DomainAbortJob(v.domain) }); err != nil {
				return err
			}
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// reportEndedJobs makes libvirt notice the backup's block jobs that have ended in QEMU.
//
// libvirt 9.0 handles QEMU's events in one thread. If the guest agent starts or stops during a
// backup, that thread waits for the backup to end, which is itself a later event. After 30 s it
// drops the agent's event, and then never connects to the agent. A synchronous abort handles a
// job's pending event in the caller's thread instead.
//
// Errors are ignored: the abort can fail although it has handled the event, and endBackup calls
// this again until the backup has ended.
func (v *libvirtVM) reportEndedJobs(ctx context.Context) {
	jobs, _ := blockJobs(ctx, v)
	for _, j := range jobs {
		if rest, isBackup := strings.CutPrefix(j.ID, libvirtJobPrefix); isBackup && j.Status == "concluded" {
			disk, _, _ := strings.Cut(rest, "-")
			_ = v.conn.Do(ctx, func(l *libvirt.Libvirt) error { return l.DomainBlockJobAbort(v.domain, disk, 0) })
		}
	}
}

// endForgottenBackup removes a backup of this protection that only QEMU knows, because libvirt was
// killed while it began or ended it.
func (v *libvirtVM) endForgottenBackup(ctx context.Context) error {
	if loose, err := hasLooseNodes(ctx, v); err != nil || !loose {
		return err
	}

	nodes, err := blockNodes(ctx, v)
	var scratch []string
	for _, n := range nodes {
		isOurs := strings.Contains(n.Image.Filename, "/"+v.config.prefix())
		if isOurs && (n.Image.Format == "qcow2" || n.Image.Format == "file") {
			scratch = append(scratch, n.Name)
		}
	}
	if err != nil || len(scratch) == 0 || v.busy(ctx) {
		return err
	}

	return dismantleBackup(ctx, v, v.config, libvirtJobPrefix, func(node string) bool { return slices.Contains(scratch, node) })
}
