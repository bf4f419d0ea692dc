package vm

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/backoff"
)

// dismantleBackup removes the NBD server, the jobs and the scratch nodes of a backup with QMP
// commands.
func dismantleBackup(ctx context.Context, h hypervisor, c Config, jobPrefix string, isScratch func(node string) bool) error {
	ours, err := ownsServer(ctx, h, c)
	if err == nil && ours {
		err = ignoreRefusal(h.monitor(ctx, "nbd-server-stop", nil, nil))
	}
	if err == nil {
		err = cancelJobs(ctx, h, jobPrefix)
	}
	if err != nil {
		return err
	}

	nodes, err := nodeStats(ctx, h)
	for _, isImage := range []bool{true, false} { // an image holds its file open
		for _, n := range nodes {
			if err == nil && (n.Below != nil) == isImage && isScratch(n.Node) {
				err = h.monitor(ctx, "blockdev-del", qmp.Args{"node-name": n.Node}, nil)
			}
		}
	}

	return err
}

// ownsServer reports whether QEMU runs an NBD server that this protection has started. QMP does not
// reveal its address.
func ownsServer(ctx context.Context, h hypervisor, c Config) (bool, error) {
	var exports []struct{ ID string }
	if err := h.monitor(ctx, "query-block-exports", nil, &exports); err != nil {
		return false, err
	}
	if slices.ContainsFunc(exports, func(e struct{ ID string }) bool { return strings.HasPrefix(e.ID, c.prefix()) }) {
		return true, nil
	}

	// A round may have been interrupted before its first export. The socket of a QEMU that was
	// killed refuses connections.
	files, err := scratchFiles(c)
	for _, path := range files {
		if filepath.Ext(path) != socketSuffix {
			continue
		}
		conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
		if err == nil {
			conn.Close()
		}
		if !nobodyListens(err) {
			return true, ctx.Err()
		}
	}

	return false, err
}

func nobodyListens(dialErr error) bool {
	return errors.Is(dialErr, os.ErrNotExist) || errors.Is(dialErr, syscall.ECONNREFUSED)
}

// cancelJobs returns when no job's ID starts with prefix.
func cancelJobs(ctx context.Context, h hypervisor, prefix string) error {
	for {
		jobs, err := blockJobs(ctx, h)
		jobs = slices.DeleteFunc(jobs, func(j blockJob) bool { return !strings.HasPrefix(j.ID, prefix) })
		if err != nil || len(jobs) == 0 {
			return err
		}

		for _, j := range jobs {
			command := "job-cancel"
			if j.Status == "concluded" { // libvirt's jobs do not disappear by themselves
				command = "job-dismiss"
			}
			if err := ignoreRefusal(h.monitor(ctx, command, qmp.Args{"id": j.ID}, nil)); err != nil { // it may be ending already
				return err
			}
		}

		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// ignoreRefusal returns err unless QEMU itself has reported it.
func ignoreRefusal(err error) error {
	if _, ok := errors.AsType[*qmp.Error](err); ok {
		return nil
	}
	return err
}
