package system

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
)

// TestEncryptedDiskNeedsConsent gives a VM a disk that libvirt encrypts. Neither a request for the
// VM, nor one for all VMs, nor a round of the protected VM copies that disk unasked.
//
//weir:extra
func TestEncryptedDiskNeedsConsent(t *testing.T) {
	const secret, refusal = "00000000-0000-4000-8000-000000000001", "disk hdb is encrypted"
	ctx, libvirt, dir := testContext(t, 5*time.Minute), virttest.Start(t), t.TempDir()
	p := newProtectedVM(t, ctx, vmtest.Options{Libvirt: libvirt, Size: 1 << 20})

	file := func(name, content string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}

	encrypt := func(disk int) {
		image := p.Images[disk]
		run(t, ctx, "qemu-img", "create", "--object=secret,id=s,data=word", "-f", "luks", "-o", "key-secret=s,iter-time=10,hash-alg=sha512", image, "1M")
		encryption := "<encryption format='luks'><secret type='passphrase' uuid='" + secret + "'/></encryption>"
		source := "<source file='" + image + "'/>"
		domain := strings.Replace(libvirt.Virsh(t, "dumpxml", "web"), source, source+encryption, 1)
		if disk == 0 { // it was a qcow2 image
			domain = strings.Replace(domain, "type='qcow2'", "type='raw'", 1)
		}
		libvirt.Define(t, domain)
	}

	p.Stop()
	libvirt.Virsh(t, "secret-define", file("secret.xml", "<secret private='yes'><uuid>"+secret+"</uuid></secret>"))
	libvirt.Virsh(t, "secret-set-value", secret, "--file", file("phrase", "word"), "--plain")
	encrypt(1)
	p.Start()

	protect := []string{"protect", "vm", "--libvirt", libvirt.URI, "--scratch", p.Scratch + ":64M"}
	wants(t, declined(t, ctx, p.gateway, 2, append(protect, "web")...), refusal, "--plain-copy")
	wants(t, declined(t, ctx, p.gateway, 1, append(protect, "--all")...), "VM web", refusal)
	p.awaitUnprotected(map[string]string{"web": refusal})

	// The rounds of a protected VM refuse the disk as well.
	p.protect("web", "--every", "1h", "--exclude", "hdb")
	p.awaitMachineOf("web")
	p.protect("web", "--every", "1h", "--exclude", "hdz")
	wants(t, declined(t, ctx, p.gateway, 3, "snapshot", "create", "web-hda@refused"), refusal)
	if volumes := p.weir("volume", "list"); strings.Contains(volumes, "web-hdb") {
		t.Fatalf("the encrypted disk has a volume:\n%s", volumes)
	}

	p.protect("web", "--every", "1h", "--exclude", "hdz", "--plain-copy")
	p.weir("snapshot", "create", "web-hda@accepted")

	// A decrypted copy that has begun continues without the consent, as it does at another host.
	if err := os.Remove(filepath.Join(p.gateway.Data, "vms", "web", "plain-copy")); err != nil {
		t.Fatal(err)
	}
	p.weir("snapshot", "create", "web-hdb@continued")

	// That consent does not extend to a disk that is encrypted after its copy has begun.
	p.Stop()
	encrypt(0)
	p.Start()
	wants(t, declined(t, ctx, p.gateway, 3, "snapshot", "create", "web-hda@later"), "disk hda is encrypted")
}
