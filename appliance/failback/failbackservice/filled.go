package failbackservice

import (
	"context"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/rpc"
)

// useFilledDisks moves a domain that is shut off from its clone to the disks that the clone has
// filled, and deletes the clone. A gateway can read such a VM only from files and devices that no
// program has open for writing. It reports false while the clone is being filled.
func (n nodeTasks) useFilledDisks(ctx context.Context, live *rpc.MachinePlace) (done bool, _ error) {
	uri := n.Proc.Config.Hypervisors[live.GetHypervisor()].Libvirt
	if live.GetClone() == "" || live.GetDomain() == "" || uri == "" {
		return false, nil
	}

	clones, err := n.Clones.Clones(ctx)
	i := slices.IndexFunc(clones, func(c api.Clone) bool {
		return c.Name == live.GetClone() && c.Filled && len(c.LostRanges) == 0 && !slices.ContainsFunc(c.Volumes, func(v api.CloneVolume) bool { return v.Place == "" })
	})
	if err != nil || i < 0 {
		return false, err
	}

	failovers, err := n.Failovers.Failovers(ctx) // the failover must have recorded the end of the fill
	if !slices.ContainsFunc(failovers, func(f api.Failover) bool { return f.Clone != nil && f.Clone.Name == live.GetClone() && f.Clone.Filled }) {
		return false, err
	}

	return true, virt.Call(ctx, uri, func(l *libvirt.Libvirt) error {
		dom, err := l.DomainLookupByName(live.GetDomain())
		if err != nil {
			return err
		}
		if active, err := l.DomainIsActive(dom); err != nil || active != 0 {
			return err
		}

		text, err := l.DomainGetXMLDesc(dom, libvirt.DomainXMLInactive|libvirt.DomainXMLSecure)
		if err != nil {
			return err
		}

		definition, err := virt.ParseXML(text)
		if err == nil && replaceExports(definition, clones[i].Volumes) {
			_, err = l.DomainDefineXML(definition.String())
		}
		if err != nil {
			return err
		}
		return n.Clones.DeleteClone(ctx, live.GetClone(), false)
	})
}

// replaceExports gives each disk that uses a volume of a clone the place of that volume. The disks
// keep their IDs.
func replaceExports(definition *virt.Node, volumes []api.CloneVolume) (changed bool) {
	record := diskid.Read(definition)
	for _, disk := range definition.All("devices", "disk") {
		source := disk.Find("source")
		i := slices.IndexFunc(volumes, func(v api.CloneVolume) bool {
			return source != nil && source.Attr("protocol") == "nbd" && source.Attr("name") == v.Export
		})
		if i < 0 {
			continue
		}

		kind, attribute := "file", "file"
		if vm.IsDevice(volumes[i].Place) {
			kind, attribute = "block", "dev"
		}

		for k, known := range record {
			if known.Sources[0] == diskid.Source(disk) {
				record[k].SetSources(append([]string{volumes[i].Place}, known.Sources[1:]...))
			}
		}

		disk.Remove(source)
		disk.Set("type", kind)
		disk.Ensure("source").Set(attribute, volumes[i].Place)
		changed = true
	}

	if record != nil {
		record.Write(definition)
	}
	return changed
}
