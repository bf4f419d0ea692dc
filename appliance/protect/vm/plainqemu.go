package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/backoff"
)

// plainQEMU is the hypervisor of a VM that is reached through its QMP socket.
type plainQEMU struct {
	config Config
	conn   *qmp.Conn // nil if nothing listens at the socket
}

func connectQMP(ctx context.Context, c Config) (hypervisor, error) {
	conn, err := qmp.Dial(ctx, c.QMP)
	switch {
	case nobodyListens(err):
		return &plainQEMU{config: c}, nil
	case errors.Is(err, context.DeadlineExceeded):
		return nil, fmt.Errorf("QEMU does not answer at %s; a QMP socket serves one client at a time, so give Weir a socket of its own", c.QMP)
	case err != nil:
		return nil, fmt.Errorf("cannot connect to QEMU: %w", err)
	}
	return &plainQEMU{config: c, conn: conn}, nil
}

func (q *plainQEMU) close() {
	if q.conn != nil {
		q.conn.Close()
	}
}

func (q *plainQEMU) running(context.Context) (bool, error) { return q.conn != nil, nil }

func (q *plainQEMU) monitor(ctx context.Context, command string, args qmp.Args, result any) error {
	return q.conn.Run(ctx, command, args, result)
}

func (q *plainQEMU) agent(ctx context.Context, command string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, agentTimeout)
	defer cancel()
	conn, err := qmp.DialAgent(ctx, q.config.GuestAgent)
	if err != nil {
		return err
	}
	defer conn.Close()
	return conn.Run(ctx, command, nil, result)
}

// inspect returns an empty inventory if QEMU does not run.
func (q *plainQEMU) inspect(ctx context.Context) (inventory, error) {
	if q.conn == nil {
		return inventory{}, nil
	}
	var (
		status struct {
			Status  string
			Running bool
		}
		id      struct{ UUID string }
		cpus    []struct{}
		board   string
		devices []blockDevice
		memory  struct {
			Base int64 `json:"base-memory"`
		}
	)
	err := cmp.Or(
		q.monitor(ctx, "query-status", nil, &status),
		q.monitor(ctx, "query-uuid", nil, &id),
		q.monitor(ctx, "query-cpus-fast", nil, &cpus),
		q.monitor(ctx, "query-memory-size-summary", nil, &memory),
		q.property(ctx, "/machine", "type", &board),
		q.monitor(ctx, "query-block", nil, &devices))
	if err != nil {
		return inventory{}, err
	}
	if strings.HasSuffix(status.Status, "migrate") { // another QEMU may be writing to the images
		return inventory{}, fmt.Errorf("the VM is migrating or has migrated (QEMU's state is %s), so its disks cannot be read here", status.Status)
	}
	inv := inventory{
		Identity: strings.ReplaceAll(id.UUID, "-", ""), Running: true, Paused: !status.Running, NVRAM: nvramOf(devices),
		Memory: memory.Base, CPUs: len(cpus), Board: strings.TrimSuffix(board, "-machine"),
	}
	if strings.Trim(inv.Identity, "0") == "" {
		inv.Identity = "qmp:" + q.config.QMP
	}
	if inv.NVRAM != nil {
		inv.NVRAM.Image = q.absolute(inv.NVRAM.Image)
	}
	for _, b := range devices {
		if b.Node == nil || b.QDev == "" || b.Removable || strings.HasPrefix(b.QDev, "/machine/system.flash") {
			continue
		}
		d := disk{SourceDisk: api.SourceDisk{Name: strings.ToLower(cmp.Or(b.id(), b.Drive, b.Node.Name))}}
		if strings.HasPrefix(d.Name, "#") {
			return inv, fmt.Errorf("the disk with image %s has no stable name; give its -device an id", b.Node.Image.Filename)
		}
		device := b.QDev
		if !strings.HasPrefix(device, "/") {
			device = "/machine/peripheral/" + device
		}
		if err := q.property(ctx, device, "type", &d.Device); err != nil {
			return inv, err
		}
		if d.Device == "scsi-block" || d.Device == "scsi-generic" {
			inv.Warnings = append(inv.Warnings, fmt.Sprintf("disk %s is not protected, because the guest's SCSI commands are passed through", d.Name))
			continue
		}
		if q.property(ctx, device, "logical_block_size", &d.BlockSize) != nil || d.BlockSize == 0 { // not every device has it
			d.BlockSize = 512
		}
		b.Node.fill(&d)
		d.Image = q.absolute(d.Image)
		inv.Disks = append(inv.Disks, d)
	}
	return inv, nil
}

func (q *plainQEMU) property(ctx context.Context, path, name string, value any) error {
	return q.monitor(ctx, "qom-get", qmp.Args{"path": path, "property": name}, value)
}

// absolute resolves an image's name against QEMU's working directory. It returns other names unchanged.
func (q *plainQEMU) absolute(image string) string {
	peer, err := q.conn.Peer()
	if err != nil || filepath.IsAbs(image) {
		return image
	}
	if path, err := filepath.EvalSymlinks(fmt.Sprintf("/proc/%d/cwd/%s", peer.Pid, image)); err == nil {
		return path
	}
	return image
}

func (q *plainQEMU) beginBackup(ctx context.Context, socket string, disks []disk, scratch []string) error {
	address := qmp.Args{"type": "unix", "data": qmp.Args{"path": socket}}
	if err := q.monitor(ctx, "nbd-server-start", qmp.Args{"addr": address}, nil); err != nil {
		return err
	}
	var actions []qmp.Args
	for i, d := range disks {
		if peer, err := q.conn.Peer(); err == nil && os.Geteuid() == 0 {
			_ = os.Lchown(scratch[i], int(peer.Uid), int(peer.Gid)) // if QEMU cannot open the file, it says so
		}
		node := q.config.object("scratch", i)
		// The guest would have to wait for each flush, and the file is useless after a crash.
		file := qmp.Args{"driver": "file", "filename": scratch[i], "cache": qmp.Args{"no-flush": true}}
		if err := q.monitor(ctx, "blockdev-add", qmp.Args{"driver": "qcow2", "node-name": node, "file": file, "backing": d.Node}, nil); err != nil {
			return err
		}
		actions = append(actions, action("blockdev-backup", qmp.Args{"job-id": q.config.object("job", i), "device": d.Node, "target": node, "sync": "none"}))
	}
	if err := q.monitor(ctx, "transaction", qmp.Args{"actions": actions}, nil); err != nil {
		return err
	}
	for i, d := range disks {
		export := qmp.Args{"type": "nbd", "id": q.config.object("disk", i), "node-name": q.config.object("scratch", i), "name": d.Name}
		if err := q.monitor(ctx, "block-export-add", export, nil); err != nil {
			return err
		}
	}
	return nil
}

func (q *plainQEMU) endBackup(ctx context.Context) error {
	ours, err := q.ownsServer(ctx)
	if err == nil && ours {
		err = ignoreRefusal(q.monitor(ctx, "nbd-server-stop", nil, nil))
	}
	if err == nil {
		err = q.cancelJobs(ctx)
	}
	if err != nil {
		return err
	}
	nodes, err := blockNodes(ctx, q)
	for _, n := range nodes {
		if err == nil && strings.HasPrefix(n.Name, q.config.prefix()) {
			err = q.monitor(ctx, "blockdev-del", qmp.Args{"node-name": n.Name}, nil)
		}
	}
	return err
}

// ownsServer reports whether QEMU runs an NBD server that this protection has started. QMP does not reveal its address.
func (q *plainQEMU) ownsServer(ctx context.Context) (bool, error) {
	var exports []struct{ ID string }
	if err := q.monitor(ctx, "query-block-exports", nil, &exports); err != nil {
		return false, err
	}
	if slices.ContainsFunc(exports, func(e struct{ ID string }) bool { return strings.HasPrefix(e.ID, q.config.prefix()) }) {
		return true, nil
	}
	// A round may have been interrupted before its first export. The socket of a QEMU that was killed refuses connections.
	files, err := scratchFiles(q.config)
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

// cancelJobs returns when this protection has no more jobs.
func (q *plainQEMU) cancelJobs(ctx context.Context) error {
	for {
		jobs, err := blockJobs(ctx, q)
		jobs = slices.DeleteFunc(jobs, func(j blockJob) bool { return !strings.HasPrefix(j.ID, q.config.prefix()) })
		if err != nil || len(jobs) == 0 {
			return err
		}
		for _, j := range jobs {
			if err := ignoreRefusal(q.monitor(ctx, "job-cancel", qmp.Args{"id": j.ID}, nil)); err != nil { // it may be ending already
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

func (q *plainQEMU) setPaused(ctx context.Context, paused bool) error {
	if paused {
		return q.monitor(ctx, "stop", nil, nil)
	}
	return q.monitor(ctx, "cont", nil, nil)
}
