package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// plainQEMU is the hypervisor of a VM that is reached through its QMP socket. The socket serves one
// client at a time, so each command has its own connection.
type plainQEMU struct {
	config Config
	peer   *unix.Ucred // QEMU's process; nil if nothing listens at the socket
}

func connectQMP(ctx context.Context, c Config) (hypervisor, error) {
	conn, peer, err := dialQMP(ctx, c.QMP)
	if err == nil {
		conn.Close()
	} else if !nobodyListens(err) {
		return nil, err
	}
	return &plainQEMU{config: c, peer: peer}, nil
}

func dialQMP(ctx context.Context, socket string) (*qmp.Conn, *unix.Ucred, error) {
	conn, err := qmp.Dial(ctx, socket)
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, nil, fmt.Errorf("QEMU does not answer at %s; if another program stays connected to that socket, give Weir a socket of its own", socket)
	} else if err != nil {
		return nil, nil, fmt.Errorf("cannot connect to QEMU: %w", err)
	}

	peer, err := conn.Peer()
	if err != nil {
		conn.Close()
		return nil, nil, err
	}

	return conn, peer, nil
}

func (q *plainQEMU) close() {}

func (q *plainQEMU) running(context.Context) (bool, error) { return q.peer != nil, nil }

func (q *plainQEMU) busy(ctx context.Context) bool {
	var migration struct{ Status string }
	err := q.monitor(ctx, "query-migrate", nil, &migration)
	return err != nil || !slices.Contains([]string{"", "none", "completed", "failed", "cancelled"}, migration.Status)
}

// mayCreateImages returns false, because only QEMU's jobs show what another program does.
func (q *plainQEMU) mayCreateImages(context.Context) bool { return false }

func (q *plainQEMU) monitor(ctx context.Context, command string, args qmp.Args, result any) error {
	conn, peer, err := dialQMP(ctx, q.config.QMP)
	if err != nil {
		return err
	}
	defer conn.Close()
	if q.peer == nil || *peer != *q.peer {
		return errChanged
	}
	return conn.Run(ctx, command, args, result)
}

func (q *plainQEMU) agent(ctx context.Context, command string, result any) error {
	ctx, cancel := context.WithTimeout(ctx, agentTimeoutOf(command))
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
	if q.peer == nil {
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

	if err := q.monitor(ctx, "query-status", nil, &status); err != nil {
		return inventory{}, err
	}
	if err := q.monitor(ctx, "query-uuid", nil, &id); err != nil {
		return inventory{}, err
	}
	if err := q.monitor(ctx, "query-cpus-fast", nil, &cpus); err != nil {
		return inventory{}, err
	}
	if err := q.monitor(ctx, "query-memory-size-summary", nil, &memory); err != nil {
		return inventory{}, err
	}
	if err := q.property(ctx, "/machine", "type", &board); err != nil {
		return inventory{}, err
	}
	if err := q.monitor(ctx, "query-block", nil, &devices); err != nil {
		return inventory{}, err
	}

	switch status.Status { // another QEMU may be writing to the images
	case "postmigrate":
		return inventory{}, errMigrated
	case "inmigrate", "finish-migrate":
		return inventory{}, fmt.Errorf("the VM is migrating; %w", errBusy)
	}

	inv := inventory{
		Identity: strings.ReplaceAll(id.UUID, "-", ""),
		Running:  true,
		Paused:   !status.Running,
		NVRAM:    nvramOf(devices),
		Memory:   memory.Base,
		CPUs:     len(cpus),
		Board:    strings.TrimSuffix(board, "-machine"),
		Devices:  len(devices),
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
		if slices.Contains(q.config.Exclude, d.Name) {
			continue
		}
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
			inv.skip(d, passedThrough)
			continue
		}

		if q.property(ctx, device, "logical_block_size", &d.BlockSize) != nil || d.BlockSize == 0 { // not every device has it
			d.BlockSize = 512
		}

		b.fill(&d)
		d.Image = q.absolute(d.Image)
		d.Encrypted = b.Node.Image.Encrypted
		inv.Disks = append(inv.Disks, d)
	}

	return inv, nil
}

func (q *plainQEMU) property(ctx context.Context, path, name string, value any) error {
	return q.monitor(ctx, "qom-get", qmp.Args{"path": path, "property": name}, value)
}

// absolute resolves an image's name against QEMU's working directory. It returns other names
// unchanged.
func (q *plainQEMU) absolute(image string) string {
	if filepath.IsAbs(image) {
		return image
	}
	if path, err := filepath.EvalSymlinks(fmt.Sprintf("/proc/%d/cwd/%s", q.peer.Pid, image)); err == nil {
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
		if os.Geteuid() == 0 {
			_ = os.Lchown(scratch[i], int(q.peer.Uid), int(q.peer.Gid)) // if QEMU cannot open the file, it says so
		}

		node := q.config.object("scratch", i)

		// The guest would have to wait for each flush, and the file is useless after a crash.
		file := qmp.Args{"driver": "file", "filename": scratch[i], "cache": qmp.Args{"no-flush": true}}
		if err := q.monitor(ctx, "blockdev-add", qmp.Args{
			"driver":    "qcow2",
			"node-name": node,
			"file":      file,
			"backing":   d.Node,
		}, nil); err != nil {
			return err
		}

		actions = append(actions, action("blockdev-backup", qmp.Args{
			"job-id": q.config.object("job", i),
			"device": d.Node,
			"target": node,
			"sync":   "none",
		}))
	}

	if err := q.monitor(ctx, "transaction", qmp.Args{"actions": actions}, nil); err != nil {
		return err
	}

	for i, d := range disks {
		export := qmp.Args{
			"type":      "nbd",
			"id":        q.config.object("disk", i),
			"node-name": q.config.object("scratch", i),
			"name":      d.Name,
		}
		if err := q.monitor(ctx, "block-export-add", export, nil); err != nil {
			return err
		}
	}

	return nil
}

func (q *plainQEMU) endBackup(ctx context.Context) error {
	return dismantleBackup(ctx, q, q.config, q.config.prefix(), func(node string) bool { return strings.HasPrefix(node, q.config.prefix()) })
}

func (q *plainQEMU) setPaused(ctx context.Context, paused bool) error {
	if paused {
		return q.monitor(ctx, "stop", nil, nil)
	}
	return q.monitor(ctx, "cont", nil, nil)
}
