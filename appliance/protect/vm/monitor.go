package vm

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// The replies of QMP commands, as far as they are used.
type (
	blockDevice struct {
		Drive     string     `json:"device"` // the ID of -drive
		QDev      string     `json:"qdev"`   // the ID or the object path of the guest's device
		Removable bool       `json:"removable"`
		Node      *blockNode `json:"inserted"`
	}
	blockNode struct {
		Name    string    `json:"node-name"`
		Image   imageInfo `json:"image"`
		Bitmaps []bitmap  `json:"dirty-bitmaps"`
	}
	// imageInfo is also the output of qemu-img info.
	imageInfo struct {
		Filename      string     `json:"filename"`
		Format        string     `json:"format"`
		Size          int64      `json:"virtual-size"`
		OnDisk        int64      `json:"actual-size"`
		Snapshots     []struct{} `json:"snapshots"`
		Encrypted     bool       `json:"encrypted"`
		Backing       string     `json:"full-backing-filename"`
		BackingFormat string     `json:"backing-filename-format"`
		Specific      struct {
			Data struct {
				Bitmaps  []storedBitmap              `json:"bitmaps"`
				DataFile string                      `json:"data-file"`
				Extents  []struct{ Filename string } `json:"extents"`
			} `json:"data"`
		} `json:"format-specific"`
	}
	storedBitmap struct {
		Name  string   `json:"name"`
		Flags []string `json:"flags"`
	}
	blockStats struct {
		QDev    string       `json:"qdev"`
		Node    string       `json:"node-name"`
		Below   *blockStats  `json:"parent"` // the node that a filter passes writes to, or the file of an image
		Backing *blockStats  `json:"backing"`
		Writes  *writeCounts `json:"stats"`
	}
	writeCounts struct {
		Writes         int64 `json:"wr_operations"`
		FailedWrites   int64 `json:"failed_wr_operations"`
		Discards       int64 `json:"unmap_operations"`
		FailedDiscards int64 `json:"failed_unmap_operations"`
		HighestOffset  int64 `json:"wr_highest_offset"` // also of writes that are not the guest's
	}
	bitmap struct {
		Name       string `json:"name"`
		Recording  bool   `json:"recording"`
		Persistent bool   `json:"persistent"`
		Dirty      *int64 `json:"count"` // bytes
	}
	blockJob struct {
		ID     string `json:"device"`
		Type   string `json:"type"`
		Status string `json:"status"`
	}
)

// nvramDevice is the object path of the flash memory that holds the UEFI variables of an x86 VM.
const nvramDevice = "/machine/system.flash1"

// id returns the ID of the guest's device, or "" if it has none.
func (b blockDevice) id() string {
	id := strings.TrimSuffix(strings.TrimPrefix(b.QDev, "/machine/peripheral/"), "/virtio-backend")
	if strings.Contains(id, "/") {
		return ""
	}
	return id
}

// belongsTo reports whether b is the device with an ID, or a part of it, as with virtio and USB.
func (b blockDevice) belongsTo(id string) bool {
	return strings.HasPrefix(strings.TrimPrefix(b.QDev, "/machine/peripheral/")+"/", id+"/")
}

func (n blockNode) hasBitmap(name string) bool {
	return slices.ContainsFunc(n.Bitmaps, func(b bitmap) bool { return b.Name == name })
}

func (b storedBitmap) inUse() bool { return slices.Contains(b.Flags, "in-use") }

// writesTo reports whether the writes to s pass through a node.
func (s *blockStats) writesTo(node string) bool {
	return s != nil && (s.Node == node || s.Below.writesTo(node))
}

// contains reports whether a node is s, or one of its files or backing images.
func (s *blockStats) contains(node string) bool {
	return s != nil && (s.Node == node || s.Below.contains(node) || s.Backing.contains(node))
}

// written reports whether QEMU may have written to s or to a node below it.
func (s *blockStats) written() bool {
	return s != nil && (s.Writes == nil || *s.Writes != writeCounts{} || s.Below.written())
}

// fill copies the properties of a device that has a medium to d.
func (b blockDevice) fill(d *disk) {
	n := b.Node
	d.QDev, d.Node, d.Size, d.Bitmaps = b.QDev, n.Name, n.Image.Size, n.Bitmaps
	d.Allocated = n.Image.allocated()
	if d.Image == "" {
		d.Image, d.Format = n.Image.Filename, n.Image.Format
	}
}

func blockJobs(ctx context.Context, h hypervisor) (jobs []blockJob, err error) {
	err = h.monitor(ctx, "query-block-jobs", nil, &jobs)
	return jobs, err
}

// active reports whether the job has neither ended nor begun to end.
func (j blockJob) active() bool {
	return slices.Contains([]string{"created", "running", "paused"}, j.Status)
}

// nvramOf returns the image of the UEFI variables, or nil.
func nvramOf(devices []blockDevice) *disk {
	for _, b := range devices {
		if b.QDev == nvramDevice && b.Node != nil {
			d := new(disk)
			b.fill(d)
			return d
		}
	}
	return nil
}

// checkListable returns errBusy while query-named-block-nodes could crash QEMU 7.2. It must directly
// precede every call that lists QEMU's nodes. There are two such times:
//
//   - A stream job, as of a blockpull, keeps its filter node without a child from its end until it
//     is dismissed. The query crashes on that node in bdrv_refresh_filename.
//   - A create job, as for the overlay of a snapshot, names its qcow2 node before it has read the
//     header. The query fails an assertion on that node in qcow2_get_specific_info.
func checkListable(ctx context.Context, h hypervisor) error {
	var jobs []struct{ Type, Status string } // unlike query-block-jobs, this includes create jobs
	if err := h.monitor(ctx, "query-jobs", nil, &jobs); err != nil {
		return err
	}

	backupRuns := false
	for _, j := range jobs {
		creating := j.Type == "create" && j.Status != "concluded"
		if creating || j.Type == "stream" {
			return fmt.Errorf("another program's %s job is using the VM's disks; %w", j.Type, errBusy)
		}
		backupRuns = backupRuns || j.Type == "backup"
	}

	// A create job takes only milliseconds, so one could begin between query-jobs and the listing.
	// A running backup has created its images already, and keeps other operations away.
	if !backupRuns && h.mayCreateImages(ctx) {
		return fmt.Errorf("another program is taking a snapshot of the VM, or beginning a backup; %w", errBusy)
	}
	return nil
}

// blockNodes lists all of QEMU's nodes. Another program can begin a job just after checkListable, so
// an ordinary round calls it only while its own backup keeps other operations away from the disks.
func blockNodes(ctx context.Context, h hypervisor) (nodes []blockNode, err error) {
	if err := checkListable(ctx, h); err != nil {
		return nil, err
	}
	err = h.monitor(ctx, "query-named-block-nodes", qmp.Args{"flat": true}, &nodes)
	return nodes, err
}

// topNodes returns the node that each device writes to. Unlike blockNodes, it is safe at any time.
func topNodes(ctx context.Context, h hypervisor) (nodes []blockNode, err error) {
	var devices []blockDevice
	err = h.monitor(ctx, "query-block", nil, &devices)
	for _, b := range devices {
		if b.Node != nil {
			nodes = append(nodes, *b.Node)
		}
	}
	return nodes, err
}

// nodeStats returns all of QEMU's nodes without their images and bitmaps, which is safe at any time.
func nodeStats(ctx context.Context, h hypervisor) (nodes []blockStats, err error) {
	err = h.monitor(ctx, "query-blockstats", qmp.Args{"query-nodes": true}, &nodes)
	return nodes, err
}

// hasLooseNodes reports whether QEMU has a node that is in the chain of no device, such as the
// scratch image of a backup.
func hasLooseNodes(ctx context.Context, h hypervisor) (bool, error) {
	var devices []blockStats
	if err := h.monitor(ctx, "query-blockstats", nil, &devices); err != nil {
		return false, err
	}

	nodes, err := nodeStats(ctx, h)
	isLoose := func(n blockStats) bool {
		return !slices.ContainsFunc(devices, func(d blockStats) bool { return d.contains(n.Node) })
	}
	return slices.ContainsFunc(nodes, isLoose), err
}

// action returns one step of a QMP transaction.
func action(command string, args qmp.Args) qmp.Args { return qmp.Args{"type": command, "data": args} }
