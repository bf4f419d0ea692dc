package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// Identify returns the IDs of diskid.Elements(domain), as far as the definition and the images show
// them.
func Identify(ctx context.Context, domain *virt.Node) diskid.Record {
	known := diskid.Read(domain)
	return known.Update(describeDisks(ctx, domain, known), imageMoved)
}

func describeDisks(ctx context.Context, domain *virt.Node, known diskid.Record) (present []diskid.Disk) {
	for _, x := range diskid.Elements(domain) {
		d, s := diskid.Describe(x), StorageOf(x)
		switch i := slices.IndexFunc(known, func(was diskid.Disk) bool { return was.Sources[0] == s.Source }); {
		case x.Find("backingStore") != nil:
		case i >= 0:
			d.Sources = known[i].Sources
		case s.Format != "raw": // only its header may name the backing image
			chain, _ := s.Chain(ctx) // the files that were found are enough
			d.Sources = append(d.Sources, chain.Backing...)
		}
		present = append(present, d)
	}

	return present
}

// imageMoved reports whether an image has probably taken the place of another. While the other
// still exists, that is the disk's own image. If this host cannot tell, as for a network disk, the
// name decides.
func imageMoved(from, to string) bool {
	old, err := os.Stat(from)
	switch {
	case !filepath.IsAbs(from):
	case errors.Is(err, os.ErrNotExist):
		return true
	case err == nil && filepath.IsAbs(to):
		present, _ := os.Stat(to) // SameFile is false after an error
		return os.SameFile(old, present)
	}
	return filepath.Base(from) == filepath.Base(to)
}

// identities are the IDs of the disks in one definition of a VM.
type identities struct {
	record diskid.Record
	xml    string // the definition, if it has the record
}

// identify updates s.identities and the domain's record. It reports whether that has changed the
// domain.
func (s *Source) identify(ctx context.Context, inv inventory) (changed bool) {
	restarted := inv.Running && slices.ContainsFunc(inv.Disks, func(d disk) bool { return len(d.Bitmaps) == 0 })
	if inv.XML == "" || inv.XML == s.identities.xml && !restarted {
		return false
	}

	if !inv.Busy {
		if record, changed, err := s.recordDisks(ctx); err == nil {
			if s.identities = (identities{record: record}); !changed {
				s.identities.xml = inv.XML
			}
			return changed
		}
	}

	domain, _ := virt.ParseXML(inv.XML)                      // libvirt has written it
	s.identities = identities{record: Identify(ctx, domain)} // the next round tries to store it
	return false
}

// addTo completes the disks of a machine's definition, which was made from inv.
func (ids identities) addTo(def *machinedef.Definition, machine string, inv inventory) {
	domain, _ := virt.ParseXML(inv.XML) // without libvirt, disks have no IDs
	for _, x := range diskid.Elements(domain) {
		s := StorageOf(x)
		i := slices.IndexFunc(def.Disks, func(d machinedef.Disk) bool { return d.Volume == api.MachineVolume(machine, s.Name) })
		if k := slices.IndexFunc(ids.record, func(d diskid.Disk) bool { return d.Name == s.Name }); i >= 0 && k >= 0 {
			def.Disks[i].ID, def.Disks[i].Encrypted = ids.record[k].ID, ids.record[k].Decrypted || Encryption(x) != nil
		}
	}
}

// excludedByRenaming reports whether a disk that rounds used to copy has taken a name that they
// leave out.
func (c Config) excludedByRenaming(d diskid.Disk) bool {
	return slices.Contains(c.Exclude, d.Name) && d.CopiedAs != "" && d.CopiedAs != d.Name
}

func (ids identities) warnings(c Config) (list []string) {
	for _, d := range ids.record {
		if c.excludedByRenaming(d) {
			list = append(list, fmt.Sprintf("disk %s is no longer protected, because it was renamed to %s, which is excluded; "+
				"rename it back, or stop the protection and protect the VM with the --exclude that you want", d.CopiedAs, d.Name))
		}
	}
	return list
}

// forgetProtection removes the tags and ends the warnings. The IDs stay, because the recovery
// points outlive the protection.
func (v *libvirtVM) forgetProtection(ctx context.Context, inv inventory) error {
	domain, err := virt.ParseXML(inv.XML)
	if record := diskid.Read(domain); slices.ContainsFunc(record, v.config.excludedByRenaming) {
		for i := range record {
			record[i].CopiedAs = ""
		}
		err = v.conn.Do(ctx, func(l *libvirt.Libvirt) error { return v.storeRecord(l, record, inv.Running) })
	}

	var devices []taggedDevice
	if err == nil && inv.Running {
		err = v.monitor(ctx, "query-blockstats", nil, &devices)
	}

	for _, d := range devices {
		if err == nil && d.diskID() != "" && d.Stats.Reads == nil && d.Stats.Writes == nil { // QEMU can only remove all histograms of a device
			err = ignoreRefusal(v.monitor(ctx, "block-latency-histogram-set", qmp.Args{"id": d.QDev}, nil))
		}
	}

	return err
}

// RecordDisks stores the IDs of a libvirt domain's disks in its metadata, as each round does.
func RecordDisks(ctx context.Context, c Config) error {
	_, _, err := (&Source{config: c}).recordDisks(ctx)
	return err
}

func (s *Source) recordDisks(ctx context.Context) (record diskid.Record, changed bool, err error) {
	err = withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		v := h.(*libvirtVM)
		return v.conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
			record, changed, err = v.recordDisks(ctx, l, s.identities.record)
			return err
		})
	})
	return record, changed, err
}

// recordDisks updates the domain's record. known stands in for a record that the domain has lost.
func (v *libvirtVM) recordDisks(ctx context.Context, l *libvirt.Libvirt, known diskid.Record) (record diskid.Record, changed bool, _ error) {
	state, reason, err := l.DomainGetState(v.domain, 0)
	if err != nil {
		return nil, false, err
	}

	domain, err := v.liveDefinition(l)
	if err != nil {
		return nil, false, err
	}

	stored, running := diskid.Read(domain), libvirt.DomainState(state) != libvirt.DomainShutoff
	if slices.ContainsFunc(diskid.Elements(domain), func(x *virt.Node) bool { return strings.HasSuffix(diskid.Source(x), GuardSuffix) }) {
		return nil, false, errChanged // a restore has begun
	}
	if stored != nil {
		known = stored
	}

	var devices []taggedDevice
	if running {
		if devices, err = v.taggedDevices(ctx, domain); err != nil {
			return nil, false, err
		}
	}

	present := describeDisks(ctx, domain, known)
	arrived := libvirt.DomainState(state) == libvirt.DomainRunning && reason == int32(libvirt.DomainRunningMigrated) // it may have new images
	for i, d := range devices {
		present[i].ID, arrived = d.diskID(), arrived && d.diskID() == ""
	}

	record = known.Update(present, func(from, to string) bool { return arrived || imageMoved(from, to) })
	for i, d := range present {
		if !slices.Contains(v.config.Exclude, d.Name) {
			record[i].CopiedAs = d.Name
		}
	}

	if changed = !reflect.DeepEqual(record, stored); changed {
		err = v.storeRecord(l, record, running)
	}

	for i, d := range devices {
		if err == nil && d.QDev != "" && len(d.Stats.Histogram.Boundaries) == 0 {
			err = v.tag(ctx, d, record[i].ID)
		}
	}

	return record, changed, err
}

func (v *libvirtVM) storeRecord(l *libvirt.Libvirt, record diskid.Record, running bool) error {
	scope := libvirt.DomainAffectCurrent
	if persistent, err := l.DomainIsPersistent(v.domain); err != nil {
		return err
	} else if running && persistent != 0 {
		scope = libvirt.DomainAffectLive | libvirt.DomainAffectConfig
	}
	return l.DomainSetMetadata(v.domain, int32(libvirt.DomainMetadataElement), libvirt.OptString{record.Element().String()},
		libvirt.OptString{diskid.Prefix}, libvirt.OptString{diskid.Namespace}, scope)
}

// taggedDevice is a guest's device in the reply of query-blockstats.
//
// A block copy and a hot-plug of another disk leave the same definition. Only the device tells them
// apart: it survives the former. QEMU has no field for a tag on a device, so the disk's ID is
// stored as the only boundary of its latency histogram for flushes, if that is unused.
type taggedDevice struct {
	blockDevice
	Stats struct {
		Histogram struct{ Boundaries []int64 } `json:"flush_latency_histogram"`
		Reads     *struct{}                    `json:"rd_latency_histogram"`
		Writes    *struct{}                    `json:"wr_latency_histogram"`
	}
}

// tagBase is added to an ID. As a latency, it is three days, which no real histogram has.
const tagBase int64 = 1 << 48

func (d taggedDevice) diskID() string {
	if b := d.Stats.Histogram.Boundaries; len(b) == 1 && b[0]/tagBase == 1 {
		return fmt.Sprintf("%012x", b[0]-tagBase)
	}
	return ""
}

func (v *libvirtVM) tag(ctx context.Context, d taggedDevice, id string) error {
	n, _ := strconv.ParseInt(id, 16, 64) // a record has only valid IDs
	return ignoreRefusal(v.monitor(ctx, "block-latency-histogram-set", qmp.Args{"id": d.QDev, "boundaries-flush": []int64{tagBase + n}}, nil))
}

// taggedDevices returns the device of each of diskid.Elements(domain). It is the zero value for a
// disk that bypasses QEMU.
func (v *libvirtVM) taggedDevices(ctx context.Context, domain *virt.Node) (devices []taggedDevice, _ error) {
	var all []taggedDevice
	err := v.monitor(ctx, "query-blockstats", nil, &all)
	for _, x := range diskid.Elements(domain) {
		var own taggedDevice
		if i := slices.IndexFunc(all, func(d taggedDevice) bool { return d.belongsTo(x.Find("alias").Attr("name")) }); i >= 0 {
			own = all[i]
		}
		devices = append(devices, own)
	}
	return devices, err
}
