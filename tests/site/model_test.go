package site

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// variables is the name of the UEFI variables, which the model treats as a disk without a bus.
const variables = "nvram"

// disk is a disk of a VM.
type disk struct {
	id                int // stays the same when the disk gets another name or image
	name, bus, serial string
	storage
	idle        bool // the guest does not write to it
	fixed       bool // its storage at home cannot grow
	unprotected bool
	excluded    bool // it is unprotected because of --exclude
}

// storage is where a disk is stored at one site.
type storage struct {
	image, format string // for qemu-img
	secret        string // how qemu-img gets the passphrase, if the image is encrypted
	opaque        bool   // Weir may refuse to read it while the VM is off
}

// hardware is the part of a VM's definition that the test changes.
type hardware struct {
	disks    []disk // the system disk is the first
	firmware byte   // the version of the UEFI firmware; 0 for a BIOS
}

func (h hardware) disk(match func(disk) bool) *disk {
	if i := slices.IndexFunc(h.disks, match); i >= 0 {
		return &h.disks[i]
	}
	return nil
}

func (h hardware) byName(name string) *disk {
	return h.disk(func(d disk) bool { return d.name == name })
}

func (h hardware) byID(id int) *disk { return h.disk(func(d disk) bool { return d.id == id }) }

// machine is a copy of a VM at one moment. It comes either from the model, or from libvirt and the
// images.
type machine struct {
	hardware
	content  state
	settings map[string]string // the XML of each disk by its image, and of the remaining domain under ""
	reserved []string          // the names that --exclude lists
}

// remember returns the model of the VM, and checks the test itself: the VM must equal it. The guest
// must not be writing.
func (v *vm) remember() machine {
	m, found := machine{
		hardware: hardware{slices.Clone(v.disks), v.firmware},
		content:  v.now(),
		reserved: v.exclusions(),
	}, v.observe(v.host)

	for _, d := range m.disks {
		if d.unprotected {
			m.content = m.content.with(d.name, v.spare[d.image].content)
		}
	}

	m.settings = found.settings
	if _, err := match(found, m, m); err != nil {
		v.t.Fatalf("the VM differs from the model, although Weir should not have changed it: %v", err)
	}
	return m
}

// match checks the machine that Weir has made of the machine before, which is empty if there was
// none, and returns its hardware. It must have the protected disks of want, and the settings and
// unprotected disks of before. Disks are recognized by their content alone.
func match(found, want, before machine) (hardware, error) {
	if found.firmware != want.firmware {
		return hardware{}, fmt.Errorf("the firmware has version %d instead of %d", found.firmware, want.firmware)
	}

	result := hardware{firmware: found.firmware}
	disks, contents := expectedDisks(want, before)
	for i, d := range disks {
		f := found.disk(func(f disk) bool { return bytes.Equal(found.content[f.name], contents[i]) })
		if f == nil {
			return result, fmt.Errorf("no disk has the content of %s, %x; the VM has %x", d.name, contents[i], found.content)
		}
		if err := checkPlace(*f, d, before); err != nil {
			return result, fmt.Errorf("disk %+v has become %+v: %w", d, *f, err)
		}

		d.name, d.bus, d.storage = f.name, f.bus, f.storage
		if old := before.byID(d.id); old != nil {
			d.opaque = old.opaque
		}

		result.disks = append(result.disks, d)
	}

	if extra := found.disk(func(f disk) bool { return result.byName(f.name) == nil }); extra != nil {
		return result, fmt.Errorf("the VM has the additional disk %+v", *extra)
	}

	for key, was := range before.settings {
		if is, kept := found.settings[key]; kept && is != was {
			return result, fmt.Errorf("the definition had\n%s\nand has\n%s", was, is)
		}
	}

	return result, nil
}

func expectedDisks(want, before machine) (disks []disk, contents []cells) {
	for _, d := range want.disks {
		if old := before.byID(d.id); !d.unprotected && (old == nil || !old.unprotected) {
			disks, contents = append(disks, d), append(contents, want.content[d.name])
		}
	}
	for _, d := range before.disks {
		if d.unprotected {
			disks, contents = append(disks, d), append(contents, before.content[d.name])
		}
	}
	return disks, contents
}

// checkPlace checks the name and the image that a disk has received.
func checkPlace(found, want disk, before machine) error {
	holder, old := before.byName(want.name), before.byID(want.id)
	owner := before.disk(func(d disk) bool { return d.image == found.image })
	taken := !want.unprotected && (holder != nil && holder.unprotected || slices.Contains(before.reserved, want.name))
	usb := want.bus == "usb" || found.bus == "usb" // the standby site uses another bus
	switch {
	case want.name == variables && found.name == variables:
	case found.serial != want.serial:
		return errors.New("its serial number has changed")
	case !usb && (found.bus != want.bus || found.name != want.name && !taken):
		return errors.New("its name or bus has changed")
	case !want.unprotected && slices.Contains(before.reserved, found.name):
		return errors.New("its name is excluded from the protection")
	case owner != nil && owner.id != want.id:
		return fmt.Errorf("its image belonged to disk %s", owner.name)
	case old != nil && old.image != found.image:
		return fmt.Errorf("it has left its image %s", old.image)
	}

	return nil
}

// expect checks the VM after Weir has written it, and continues the model with the images that Weir
// has chosen.
func (v *vm) expect(want, before machine) {
	v.t.Helper()
	found := v.observe(v.host)
	placed, err := match(found, want, before)
	if err != nil {
		v.t.Fatalf("WRONG MACHINE %s at %s: %v", v.machine, v.host.gateway, err)
	}

	v.hardware, v.domain.Name = placed, v.definition(v.host).Name

	content := state{}
	for _, d := range v.disks {
		if !d.unprotected {
			content[d.name] = found.content[d.name]
			if v.spare[d.image].id == d.id || d.name == variables {
				delete(v.spare, d.image)
			}
		}
	}

	v.guest.record(content)
	v.expectNetworks()
	v.checkSpareImages()
}

// spareImage is the image of a disk that is unprotected or was removed. Weir may write it only to
// bring that disk back.
type spareImage struct {
	disk
	content cells
}

func (v *vm) checkSpareImages() {
	for image, spare := range v.spare {
		if content := v.contentOf(spare.storage); !bytes.Equal(content, spare.content) {
			v.t.Fatalf("WRONG IMAGE: %s of the former or unprotected disk %s had %x, and has %x", image, spare.name, spare.content, content)
		}
	}
}

// forgetSpareImages limits the work of checkSpareImages. It is called when no recovery point that
// will be used has their disks.
func (v *vm) forgetSpareImages() {
	maps.DeleteFunc(v.spare, func(_ string, s spareImage) bool { return v.byID(s.id) == nil })
}

func TestModelRejectsWrongMachines(t *testing.T) {
	model := func() machine {
		return machine{
			content:  state{"a": {1}, "b": {2}, "c": {3}},
			settings: map[string]string{"": "domain"},
			hardware: hardware{disks: []disk{
				{
					id:      1,
					name:    "a",
					storage: storage{image: "1"},
				}, {
					id:      2,
					name:    "b",
					storage: storage{image: "2"},
				}, {
					id:          3,
					name:        "c",
					unprotected: true,
				}}},
		}
	}

	if _, err := match(model(), model(), model()); err != nil {
		t.Fatal(err)
	}

	for fault, change := range map[string]func(*machine){
		"a lost write":                 func(m *machine) { m.content["a"][0]-- },
		"exchanged contents":           func(m *machine) { m.content["a"][0], m.content["b"][0] = 2, 1 },
		"exchanged images":             func(m *machine) { m.disks[0].image, m.disks[1].image = "2", "1" },
		"a new image":                  func(m *machine) { m.disks[0].image = "4" },
		"a missing disk":               func(m *machine) { m.disks = m.disks[1:] },
		"an additional disk":           func(m *machine) { m.disks = append(m.disks, disk{name: "d"}) },
		"an overwritten excluded disk": func(m *machine) { m.content["c"][0]++ },
		"another serial number":        func(m *machine) { m.disks[0].serial = "x" },
		"other firmware":               func(m *machine) { m.firmware++ },
		"another definition":           func(m *machine) { m.settings[""] = "other" },
	} {
		found := model()
		change(&found)
		if _, err := match(found, model(), model()); err == nil {
			t.Errorf("a machine with %s was accepted", fault)
		}
	}
}
