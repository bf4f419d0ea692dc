package disk

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/target/errkind"
)

// While the node is down, a block device's path comes to refer to another device. That device is
// left alone, and the disk resumes once its own device is back.
func TestOtherDevice(t *testing.T) {
	h := newHistory(1)
	p := newPlatter()
	p.created, p.device = true, "wwid:naa.1"
	r := newRig(t, h, p, vfs.NewMem(), Resync)
	r.close()
	r.spec.Kind = Block
	r.open()
	base := h.add(bytes.Repeat([]byte{1}, 64<<10))
	r.follow()
	r.shows(base)
	r.close()

	own := bytes.Clone(p.content)
	p.device, p.content = "wwid:naa.2", bytes.Repeat([]byte{7}, 64<<10)
	r.open()
	next := h.add(bytes.Repeat([]byte{2}, 64<<10))
	r.refuses(errkind.Conflict)

	if !bytes.Equal(p.content, bytes.Repeat([]byte{7}, 64<<10)) {
		t.Error("the other device was written to")
	}
	if s := r.Status(); s.State != Failed {
		t.Errorf("status %+v", s)
	}

	p.device, p.content = "wwid:naa.1", own
	r.follow()
	r.shows(next)
}

// A device without an identity works as a standby disk.
func TestNamelessDevice(t *testing.T) {
	h := newHistory(2)
	p := newPlatter()
	p.created = true
	r := newRig(t, h, p, vfs.NewMem(), Refuse)
	r.close()
	r.spec.Kind = Block

	for i := range 3 {
		r.open()
		m := h.add(bytes.Repeat([]byte{byte(1 + i)}, 64<<10))
		r.follow()
		r.shows(m)
		r.close()
	}
}
