package vm

import (
	"context"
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
		Name     string    `json:"node-name"`
		ReadOnly bool      `json:"ro"`
		Image    imageInfo `json:"image"`
		Bitmaps  []bitmap  `json:"dirty-bitmaps"`
	}
	// imageInfo is also the output of qemu-img info.
	imageInfo struct {
		Filename  string     `json:"filename"`
		Format    string     `json:"format"`
		Size      int64      `json:"virtual-size"`
		Snapshots []struct{} `json:"snapshots"`
		Specific  struct {
			Data struct {
				Compat  string `json:"compat"`
				Bitmaps []struct {
					Name  string   `json:"name"`
					Flags []string `json:"flags"`
				} `json:"bitmaps"`
			} `json:"data"`
		} `json:"format-specific"`
	}
	bitmap struct {
		Name         string `json:"name"`
		Recording    bool   `json:"recording"`
		Persistent   bool   `json:"persistent"`
		Inconsistent bool   `json:"inconsistent"`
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

// fill copies the properties of the node to d.
func (n *blockNode) fill(d *disk) {
	d.Node, d.Size, d.Bitmaps = n.Name, n.Image.Size, n.Bitmaps
	d.Snapshots = len(n.Image.Snapshots) > 0
	d.Storable = n.Image.Format == "qcow2" && n.Image.Specific.Data.Compat != "0.10" && !n.ReadOnly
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
			b.Node.fill(d)
			return d
		}
	}
	return nil
}

func blockNodes(ctx context.Context, h hypervisor) (nodes []blockNode, err error) {
	err = h.monitor(ctx, "query-named-block-nodes", qmp.Args{"flat": true}, &nodes)
	return nodes, err
}

// action returns one step of a QMP transaction.
func action(command string, args qmp.Args) qmp.Args { return qmp.Args{"type": command, "data": args} }
