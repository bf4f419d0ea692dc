package system

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

// TestSealedSecret takes a guest with swtpm and the 2 MiB build of OVMF through its life cycle. At
// each boot, testdata/seal.c must unseal the secrets of all earlier boots. They depend on the TPM,
// on the firmware's code, and on the Secure Boot keys in its variables.
//
//weir:full-only
func TestSealedSecret(t *testing.T) {
	testenv.Need(t, "swtpm", "swtpm_setup", "gcc", "ld", "mformat")
	s := startFailbackSites(t, testContext(t, 20*time.Minute), nil)
	v, home := s.addSealingVM(), s.home.libvirt
	first := v.expectSecrets("the first boot", s.home, nil)
	s.protect(s.home, "web", "--standby", s.disks)
	s.awaitProtected(s.home, "web")
	s.weir(s.home.Daemon, "snapshot", "create", "web-vda@good")
	s.setPlan("[[{group: gw1/web}]]")

	s.weir(s.node, "drill", "shop", "--keep", "10m")
	v.expectSecrets("the drill", s.standby, first)
	s.weir(s.node, "recovery", "stop", "shop")

	if left, _ := filepath.Glob(filepath.Join(s.standby.libvirt.Dir, "c/libvirt/qemu/swtpm/*/*/*")); left != nil {
		t.Errorf("the drill has left %q", left)
	}

	s.must(s.home.Kill())
	home.Virsh(t, "destroy", "web")
	s.weir(s.node, "failover", "--plan", "shop", "--force")
	away := v.expectSecrets("the failover", s.standby, first)
	s.awaitProtected(s.standby, "web")
	s.standby.libvirt.Virsh(t, "suspend", v.domainAt(s.standby)) // the guest cannot shut down
	s.home.Daemon = start(t, s.ctx, s.home.Spec)
	s.failback(s.node, api.StageWaiting, "--plan", "shop")
	s.failback(s.home.Daemon, api.StageDone, "--plan", "shop", "--yes")
	v.expectSecrets("the failback", s.home, away)
	s.expectAsBefore(4)

	home.Virsh(t, "destroy web; undefine web --nvram") // with the state of its TPM
	for _, name := range []string{"web.raw", "code.fd"} {
		s.must(os.Remove(filepath.Join(s.dir, name)))
	}

	t.Log(s.weir(s.home.Daemon, "restore", "web", "--at", "good", "--yes"))
	home.Virsh(t, "start", "web")
	v.expectSecrets("the restore", s.home, first)

	home.Virsh(t, "destroy", "web")
	run(t, s.ctx, "cp", "/usr/share/OVMF/OVMF_VARS.fd", filepath.Join(s.dir, "vars.fd"))
	home.Virsh(t, "start", "web")
	v.expectSecrets("a boot with other variables", s.home, []string{"-", "-"})
}

// addSealingVM starts a VM that boots testdata/seal.c. That is not signed, so Secure Boot is turned
// off, but PCR 7 still covers its keys.
func (s *failbackSites) addSealingVM() *tinyVM {
	image := s.file("web.raw", make([]byte, 4<<20))
	run(s.t, s.ctx, "sh", "-ec", `gcc -c -O -ffreestanding -fpie -fno-stack-protector -fno-ident -fno-asynchronous-unwind-tables -mno-red-zone -o "$1/seal.o" testdata/seal.c
		cd "$1"; ld -m i386pep --subsystem 10 -e start -s -o BOOTX64.EFI seal.o; cp /usr/share/OVMF/OVMF_CODE.secboot.fd code.fd
		mformat -i web.raw -T 8192 -h 2 -s 32 ::; mmd -i web.raw EFI EFI/BOOT; mcopy -i web.raw BOOTX64.EFI ::EFI/BOOT`, "sh", s.dir)

	variables, err := os.ReadFile("/usr/share/OVMF/OVMF_VARS.ms.fd")
	s.must(err)
	name := strings.Join(strings.Split("SecureBootEnable", ""), "\x00") + "\x00\x00\x00"
	s.file("vars.fd", bytes.ReplaceAll(variables, []byte(name+"\x01"), []byte(name+"\x00")))

	s.home.libvirt.Define(s.t, fmt.Sprintf(`<domain type='qemu'><name>web</name><memory unit='MiB'>192</memory><os><type machine='q35'>hvm</type>
<loader readonly='yes' secure='yes' type='pflash'>%[1]s/code.fd</loader><nvram>%[1]s/vars.fd</nvram></os><features><acpi/><smm state='on'/></features>
<pm><suspend-to-mem enabled='no'/></pm><devices><disk type='file'><source file='%s'/><target dev='vda'/></disk>
<tpm model='tpm-crb'><backend type='emulator' version='2.0'><active_pcr_banks><sha256/></active_pcr_banks></backend></tpm></devices></domain>`, s.dir, image))

	s.home.libvirt.Virsh(s.t, "start", "web")
	return &tinyVM{failbackSites: s, name: "web"}
}

// expectSecrets waits until the guest on a host has booted. It must have unsealed the earlier
// secrets, which are returned with its new one.
func (v *tinyVM) expectSecrets(step string, h *failbackHost, earlier []string) (secrets []string) {
	v.t.Helper()
	domain, dump := v.domainAt(h), filepath.Join(v.dir, "memory")
	testenv.Until(v.t, "the guest reports after "+step, func() bool {
		time.Sleep(2 * time.Second) // each look takes processor time from the guest
		h.libvirt.Virsh(v.t, "qemu-monitor-command", domain, "--hmp", fmt.Sprintf("pmemsave 0x7000 256 %q", dump))
		memory, err := os.ReadFile(dump)
		v.must(err)
		line, _, ended := strings.Cut(string(memory), ".")
		line, begun := strings.CutPrefix(line, "TPM:")
		secrets = strings.Fields(line)
		return begun && ended
	})

	if n := len(earlier); len(secrets) != n+1 || !slices.Equal(secrets[:n], earlier) || secrets[n] == "-" {
		v.t.Fatalf("after %s, the guest has the secrets %q; want %q and a new one", step, secrets, earlier)
	}

	testenv.Progress(v.t, "%s: %q", step, secrets)
	return secrets
}
