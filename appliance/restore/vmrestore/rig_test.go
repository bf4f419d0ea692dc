//weir:race-soak-only

package vmrestore

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/replicate/blocksync/pointtest"
)

const diskBytes = 2 << 20

// disks is the content of a machine, by the names of its disks.
type disks map[string][]byte

// rig is a VM with the disks hda (qcow2) and hdb (raw) and UEFI variables, and a provider.
type rig struct {
	*vmtest.VM
	t        *testing.T
	target   Target
	provider pointtest.Provider
}

// runCases runs each case with a VM of its own. They share a daemon, whose start takes longest.
func runCases(t *testing.T, cases map[string]func(*rig)) {
	daemon := virttest.Start(t)
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			r := &rig{
				t: t,
				VM: vmtest.New(t, vmtest.Options{
					Name:    name,
					Libvirt: daemon,
					Formats: []string{"qcow2", "raw"},
					Size:    diskBytes,
					UEFI:    true,
				}),
			}

			r.target = Target{
				Libvirt: daemon.URI,
				Scratch: r.Scratch,
				Name:    name,
				UUID:    strings.ReplaceAll(r.virsh("domuuid"), "-", ""),
			}
			defer daemon.TryVirsh("undefine", name, "--keep-nvram", "--managed-save")
			run(r)
		})
	}
}

func random(seed byte, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(b)
	return b
}

func content(seed byte) disks {
	return disks{
		"hda":   random(seed, diskBytes),
		"hdb":   random(seed+100, diskBytes),
		"nvram": random(seed+200, machinedef.VariablesBytes),
	}
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) virsh(command string, args ...string) string {
	r.t.Helper()
	return r.Libvirt.Virsh(r.t, append([]string{command, r.Name}, args...)...)
}

func (r *rig) definition() string { return r.virsh("dumpxml", "--inactive", "--security-info") }

// edit replaces pairs of texts in the definition.
func (r *rig) edit(pairs ...string) {
	r.Libvirt.Define(r.t, strings.NewReplacer(pairs...).Replace(r.definition()))
}

// file returns the path of a new file.
func (r *rig) file(name string, data []byte) string {
	path := filepath.Join(r.Scratch, name)
	r.must(os.WriteFile(path, data, 0o600))
	return path
}

func (r *rig) read(path string) []byte {
	data, err := os.ReadFile(path)
	r.must(err)
	return data
}

func (r *rig) commit(c disks) Point {
	def, volumes := machinedef.Default(api.FirmwareBIOS), map[string][]byte{}
	def.MemoryBytes, def.NICs[0].Network = 64<<20, "lan"

	for _, name := range []string{"hda", "hdb", "hdd", "vda", "nvram"} {
		if c[name] != nil {
			volumes["m-"+name] = c[name]
		}
		if c[name] != nil && name != "nvram" {
			def.Disks = append(def.Disks, machinedef.Disk{Volume: "m-" + name, Bus: api.BusIDE})
		}
	}

	volumes["m-removed"] = random(0, 512)
	stored, err := machinedef.Encode(def)
	r.must(err)
	p, err := NewPoint(&r.provider, r.provider.Commit(volumes), "m", stored)
	r.must(err)
	return p
}

func (r *rig) sync(c disks, opt Options) Result {
	r.t.Helper()
	result, err := Sync(r.t.Context(), r.target, r.commit(c), opt)
	r.must(err)
	return result
}

// restore restores c and checks the result.
func (r *rig) restore(c disks) Result {
	r.t.Helper()
	result := r.sync(c, Options{})
	r.release(c)
	return result
}

// release removes the guard, and has virsh and qemu-img confirm that the VM has exactly the disks
// c.
func (r *rig) release(c disks) {
	r.t.Helper()
	r.must(Release(r.t.Context(), r.target))
	images := map[string]string{}
	for line := range strings.Lines(r.virsh("domblklist")) {
		images[strings.Fields(line)[0]] = strings.Fields(line)[1]
	}

	if c["nvram"] != nil {
		images["nvram"] = r.NVRAM
	}
	if len(images) != len(c) {
		r.t.Fatalf("the VM has the disks %v, want %d", images, len(c))
	}

	for name, want := range c {
		r.wantImage(images[name], want)
	}
}

func (r *rig) wantImage(path string, want []byte) {
	r.t.Helper()
	raw := path
	if filepath.Ext(path) == ".qcow2" {
		raw = filepath.Join(r.Scratch, "converted")
		r.Tool("qemu-img", "check", path)
		r.Tool("qemu-img", "convert", "-f", "qcow2", path, raw)
	}
	if got := r.read(raw); !bytes.Equal(got, want) {
		r.t.Fatalf("%s has %d bytes that differ from the %d expected ones", path, len(got), len(want))
	}
}

// wantRefusal checks that Sync fails with the text, and changes nothing.
func (r *rig) wantRefusal(c disks, opt Options, text string) {
	r.t.Helper()
	definition, image := r.definition(), r.read(r.Images[0])
	if _, err := Sync(r.t.Context(), r.target, r.commit(c), opt); err == nil || !strings.Contains(err.Error(), text) {
		r.t.Fatalf("got %v, want a refusal with %q", err, text)
	}
	if r.definition() != definition || !bytes.Equal(r.read(r.Images[0]), image) {
		r.t.Fatalf("the refusal %q has changed the VM", text)
	}
}

func (r *rig) wantNoStart() {
	r.t.Helper()
	if _, err := r.Libvirt.TryVirsh("start", r.Name); err == nil || !strings.Contains(err.Error(), vm.GuardSuffix) {
		r.t.Fatalf("starting a half-restored VM: %v", err)
	}
}
