package storeddomain

import (
	"regexp"
	"strings"
)

// defaultPart matches the parts that virt-install writes by default, and that give a guest nothing
// of value on the host. The patterns cover the whole line, so any addition is shown.
var defaultPart = regexp.MustCompile(`^(` + strings.Join([]string{
	`<emulator>/usr/(bin/qemu-system-x86_64|bin/kvm|libexec/qemu-kvm)</emulator>`,
	`<rng model="virtio"><backend model="random">/dev/urandom</backend></rng>`,
	`<metadata><libosinfo:libosinfo xmlns:libosinfo="http://libosinfo\.org/xmlns/libvirt/domain/1\.0">` +
		`<libosinfo:os id="[\w:/.-]+"></libosinfo:os></libosinfo:libosinfo></metadata>`,
	// A display that listens nowhere, or where the host's own settings say.
	`<graphics type="(spice|vnc)"( port="-1")?( autoport="(yes|no)")?><listen type="(address|none)"></listen>` +
		`(<image compression="off"></image>)?</graphics>`,
	// An empty CD drive.
	`<disk type="file" device="cdrom"><driver name="qemu"( type="raw")?></driver>` +
		`<target dev="\w+" bus="\w+"></target><readonly></readonly></disk>`,
}, "|") + `)$`)
