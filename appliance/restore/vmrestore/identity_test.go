package vmrestore

import (
	"os"
	"slices"
	"testing"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

//weir:extra
func TestDisksAreMatchedByIdentity(t *testing.T) {
	runCases(t, map[string]func(*rig){
		"exchanged":         exchangedDisks,
		"replaced":          replacedDisk,
		"unsent":            unsentDisk,
		"excluded":          excludedName,
		"bus":               excludedNameOnAnotherBus,
		"only":              onlyOneDisk,
		"edited":            editedPath,
		"edited-at-home":    editedPathInAFailback,
		"redefined-at-home": redefinedInAFailback,
	})
}

// newID is the ID of a disk that was added at the standby site.
const newID = "0123456789ab"

// identify records the IDs of the disks as a round does, and returns them in their order.
func (r *rig) identify() (ids []string) {
	r.must(vm.RecordDisks(r.t.Context(), r.target.config()))
	root, err := virt.ParseXML(r.definition())
	r.must(err)
	for _, d := range diskid.Read(root) {
		ids = append(ids, d.ID)
	}
	return ids
}

// commitAs is like commit, and gives the disks IDs.
func (r *rig) commitAs(c disks, ids ...string) Point {
	p := r.commit(c)
	for i := range p.Definition.Disks {
		p.Definition.Disks[i].ID = ids[i]
	}
	return p
}

func (r *rig) syncTo(p Point, opt Options) Result {
	r.t.Helper()
	result, err := Sync(r.t.Context(), r.target, p, opt)
	r.must(err)
	return result
}

// beginFailback returns the options for a failback after a failover to base.
func (r *rig) beginFailback(base Point) Options {
	plan, err := Inspect(r.t.Context(), r.target, base)
	r.must(err)
	r.target.Failback, r.target.Saved = true, plan.Images
	opt := Options{Stamp: plan.Stamp, Session: &Session{}}
	r.t.Cleanup(opt.Session.Close)
	return opt
}

func twoDisks(seed byte) disks {
	return disks{"hda": random(seed, diskBytes), "hdb": random(seed+100, diskBytes)}
}

func exchangedDisks(r *rig) {
	c, ids := twoDisks(1), r.identify()
	before := r.definition()
	for _, change := range [][]string{
		{"dev='hda'", "dev='hdb'", "dev='hdb'", "dev='hda'", "unit='0'", "unit='1'", "unit='1'", "unit='0'"},
		{"dev='hdb' bus='ide'", "dev='vda' bus='virtio'", "<address type='drive' controller='0' bus='0' target='0' unit='1'/>", ""},
	} {
		r.edit(change...)
		r.syncTo(r.commitAs(c, ids...), Options{})
		r.release(c)
		if r.identify(); r.definition() != before {
			r.t.Fatalf("after the change %q, the definition is\n%s\nwant\n%s", change, r.definition(), before)
		}
	}
}

func replacedDisk(r *rig) {
	c, old := twoDisks(1), r.identify()
	undo := disks{"hda": c["hda"], "hdb": random(5, diskBytes)}
	other := r.file("other", undo["hdb"])
	r.replaceSecondDisk("file", "file='"+other+"'")
	present := r.identify()
	r.syncTo(r.commitAs(c, old...), Options{})
	r.release(c)
	r.wantImage(other, undo["hdb"])

	if result := r.syncTo(r.commitAs(undo, present...), Options{}); result.Written != 0 {
		r.t.Errorf("the undo wrote %d bytes", result.Written)
	}

	r.release(undo)
}

// replacePath gives hdb another, larger image by a search and replace in the whole definition,
// which includes the record of the IDs.
func (r *rig) replacePath() (other string, data []byte) {
	data = random(5, 2*diskBytes)
	other = r.file("other", data)
	r.edit(r.Images[1], other)
	return other, data
}

func editedPath(r *rig) {
	c, ids := twoDisks(1), r.identify()
	other, data := r.replacePath()
	r.identify()
	r.syncTo(r.commitAs(c, ids...), Options{})
	r.release(c)
	r.wantImage(other, data)
}

func editedPathInAFailback(r *rig) {
	c, ids := twoDisks(1), r.identify()
	other, data := r.replacePath()
	r.target.ForFailback = true
	opt := r.beginFailback(r.commitAs(c, ids...))
	r.syncTo(r.commitAs(c, ids...), opt)
	opt.Session.Close()
	r.release(c)
	r.wantImage(other, data)
}

// The definition has lost the record, and both disks have other images, so only the point shows
// that these are not its disks.
func redefinedInAFailback(r *rig) {
	c, plain, ids := twoDisks(1), r.definition(), r.identify()
	base := r.commitAs(c, ids...)
	r.must(r.target.withDomain(r.t.Context(), func(l *libvirt.Libvirt, d domain) (err error) {
		base.Domain, err = storeddomain.Read(l, d.handle)
		return err
	}))

	r.Libvirt.Define(r.t, plain)
	r.edit(r.Images[0], r.file("copy.qcow2", r.read(r.Images[0])))
	other, data := r.replacePath()
	r.target.ForFailback = true
	opt := r.beginFailback(base)
	r.syncTo(r.commitAs(c, ids...), opt)
	opt.Session.Close()
	r.release(c)
	r.wantImage(other, data)
}

// hdb was attached at home after the last round, and the VM gets another hdb at the standby site.
func unsentDisk(r *rig) {
	c, ids, unsent := twoDisks(1), r.identify(), random(7, diskBytes)
	r.must(os.WriteFile(r.Images[1], unsent, 0o600))
	base := r.commitAs(disks{"hda": c["hda"]}, ids...)
	opt := r.beginFailback(base)
	// The two images may have the same path, and so the same ID. A standby site of release 0.4.0
	// records none.
	for _, p := range []Point{r.commitAs(c, ids...), base, r.commit(c)} {
		opt.Since = r.syncTo(p, opt)
	}
	r.release(c)
	r.wantImage(r.Images[1], unsent)
}

func excludedName(r *rig) {
	c, ids := twoDisks(1), r.identify()
	r.target.Exclude = []string{"hdb"}
	opt := r.beginFailback(r.commitAs(disks{"hda": c["hda"]}, ids...))
	opt.Since = r.syncTo(r.commitAs(c, ids[0], newID), opt)
	c["hdb"][0]++

	if result := r.syncTo(r.commitAs(c, ids[0], newID), opt); result.Compared != 4096 {
		r.t.Errorf("compared %d bytes for one block", result.Compared)
	}

	r.release(disks{"hda": c["hda"], "hdb": make([]byte, diskBytes), "hdc": c["hdb"]})
	if got := r.identify(); !slices.Equal(got, append(ids, newID)) {
		r.t.Errorf("the disks have the IDs %v", got)
	}
}

func excludedNameOnAnotherBus(r *rig) {
	c, ids := twoDisks(1), r.identify()
	r.target.Exclude = []string{"vda"}
	p := r.commitAs(disks{"hda": c["hda"], "vda": c["hdb"]}, ids...)
	p.Definition.Disks[1].Bus = "virtio"
	r.syncTo(p, Options{})
	r.release(disks{"hda": c["hda"], "vdb": c["hdb"]})
}

func onlyOneDisk(r *rig) {
	c := content(1)
	r.target.Only = []string{"vdz"}
	r.wantRefusal(c, Options{}, "its disks are hda, hdb")
	r.target.Only = []string{"hdb"}
	want := disks{"hda": make([]byte, diskBytes), "hdb": c["hdb"], "nvram": r.read(r.NVRAM)}
	r.sync(disks{"hdb": c["hdb"], "hdd": c["hda"], "nvram": c["nvram"]}, Options{})
	r.release(want)
}
