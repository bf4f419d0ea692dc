package storeddomain

import (
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/machine/virt"
)

const plainDomain = `<domain type='kvm'><name>web</name><title>A/B shop</title><memory unit='KiB'>1024</memory>TOP
<os><type machine='pc-q35-7.2'>hvm</type><boot dev='hd'/>BOOT</os><features><acpi/><hyperv><relaxed state='on'/></hyperv></features>
<devices><controller type='pci'><target port='0x10'/><address type='pci' slot='0x02'/></controller><serial type='pty'><target port='0'/></serial>
<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel><tpm><backend type='emulator' version='2.0'/></tpm>DEVICE</devices></domain>`

func stored(t *testing.T, place, element string) *virt.Node {
	t.Helper()
	domain, err := virt.ParseXML(strings.NewReplacer(place, element, "TOP", "", "BOOT", "", "DEVICE", "").Replace(plainDomain))
	if err == nil {
		domain, err = Unpack(pack(domain))
	}
	if err != nil {
		t.Fatal(err)
	}
	return domain
}

func TestEveryResourceIsListed(t *testing.T) {
	if got := Resources(stored(t, "TOP", "")); got != nil {
		t.Errorf("a domain without resources: %q", got)
	}

	for place, elements := range map[string][]string{
		"TOP": {`<qemu:commandline><qemu:arg value='shown'/></qemu:commandline>`, `<seclabel type='static'><label>shown</label></seclabel>`,
			`<sysinfo type='fwcfg'><entry file='shown'/></sysinfo>`, `<shown/>`, `<cpu><model>a,shown=1</model></cpu>`, `<metadata><hook:run>shown</hook:run></metadata>`},
		"BOOT": {`<kernel>shown</kernel>`, `<loader>shown</loader>`, `<nvram template='shown'/>`, `<acpi><table>shown</table></acpi>`},
		"DEVICE": {"<emulator>a&#13;\u202e\nshown</emulator>", `<serial type='pty'><log file='shown'/></serial>`, `<channel type='unix'><source path='shown'/></channel>`,
			`<console type='pty' tty='shown'/>`, `<tpm model='shown'><backend type='passthrough'/></tpm>`, `<input><source dev='shown'/></input>`,
			`<interface><script path='shown'/></interface>`, `<hostdev><source><address bus='shown'/></source></hostdev>`, `<audio type='file' path='shown'/>`,
			`<disk><backingStore><source file='shown'/></backingStore></disk>`, `<video><model future='/shown'/></video>`, `<hub><address><shown/></address></hub>`},
	} {
		for _, element := range elements {
			if got := Resources(stored(t, place, element)); len(got) != 1 || !strings.Contains(got[0], "shown") || strings.ContainsAny(got[0], "\r\n\u202e") {
				t.Errorf("%s is listed as %q", element, got)
			}
		}
	}
}

func TestDefaultsOfVirtInstallAreNotListed(t *testing.T) {
	for _, x := range []struct{ place, element, old, changed string }{
		{"TOP", `<metadata> <libosinfo:libosinfo xmlns:libosinfo="http://libosinfo.org/xmlns/libvirt/domain/1.0">
<libosinfo:os id="http://debian.org/debian/11"/> </libosinfo:libosinfo> </metadata>`, "</metadata>", "<hook/></metadata>"},
		{"DEVICE", `<emulator>/usr/bin/qemu-system-x86_64</emulator>`, "_64", "_64/../sh"},
		{"DEVICE", `<rng model='virtio'><backend model='random'>/dev/urandom</backend><address type='pci' bus='0x06'/></rng>`, "urandom", "sda"},
		{"DEVICE", `<graphics type='spice' autoport='yes'><listen type='address'/><image compression='off'/></graphics>`, "'address'", "'network'"},
		{"DEVICE", `<graphics type='vnc' port='-1' autoport='yes'><listen type='address'/></graphics>`, "'yes'", "'yes' listen='::'"},
		{"DEVICE", `<disk type='file' device='cdrom'><driver name='qemu' type='raw'/><target dev='sda' bus='sata'/><readonly/></disk>`,
			"<target", "<source file='a'/><target"},
	} {
		if got := Resources(stored(t, x.place, x.element)); got != nil {
			t.Errorf("a default is listed: %q", got)
		}
		if changed := strings.Replace(x.element, x.old, x.changed, 1); len(Resources(stored(t, x.place, changed))) != 1 {
			t.Errorf("%s is not listed", changed)
		}
	}
}

func TestUnpackRefusesOtherContent(t *testing.T) {
	large := stored(t, "TOP", "")
	large.Find("title").SetContent(strings.Repeat("x", textBytesMax))
	for i, text := range []string{"", "?", pack(&virt.Node{Name: "domain"}), pack(large)} {
		if _, err := Unpack(text); err == nil {
			t.Errorf("case %d is accepted", i)
		}
	}
	if x := stored(t, "TOP", "<metadata><weirrestore:detached/></metadata>").Find("metadata"); x != nil {
		t.Errorf("the domain keeps %s", x)
	}
}

// The text that libvirt gets has the resources that were shown.
func FuzzUnpack(f *testing.F) {
	for _, device := range []string{"", "<emulator><![CDATA[</emulator>]]></emulator>", "<hub a='1' a='/'/><!-- <disk/> -->", "<hub></disk>", "</devices><devices><disk/>"} {
		f.Add(strings.Replace(plainDomain, "DEVICE", device, 1))
	}

	f.Fuzz(func(t *testing.T, text string) {
		domain, err := Unpack(compress(text))
		if err != nil {
			return
		}
		if defined, err := virt.ParseXML(domain.String()); err == nil && !slices.Equal(Resources(defined), Resources(domain)) {
			t.Errorf("shown: %q\ndefined: %q", Resources(domain), Resources(defined))
		}
	})
}
