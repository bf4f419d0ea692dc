package system

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// The guests of shopApplication: web opens its port only after it has fetched a file from db, which
// is on another network.
const (
	shopDBScript = `
		ip addr add 10.0.20.5/24 dev eth0
		ip route add default via 10.0.20.1
		httpd -p 5432 -h /srv`
	shopWebScript = `
		ip addr add 10.0.30.11/24 dev eth0
		ip route add default via 10.0.30.1
		until wget -q -O /run/orders http://10.0.20.5:5432/orders; do sleep 1; done
		httpd -p 80 -h /run`

	shopNetworks = "networks: {vlan20: br20, vlan30: br30}"
	shopDB       = `{group: gw/db, within: %s, check: ["port 10.0.20.5:5432"]}`
	shopWeb      = `{group: gw/web, within: %s, check: ["port 10.0.30.11:80", "run grep -qx 42 /run/orders"]}`

	shopBIOS = `<os><type arch='x86_64' machine='pc'>hvm</type></os>`
	shopUEFI = `<os firmware='efi'><type arch='x86_64' machine='q35'>hvm</type>
		<firmware><feature enabled='no' name='enrolled-keys'/><feature enabled='no' name='secure-boot'/></firmware></os>`
	// shopDomain has the processor and the display that a plan gives a machine, so that the boot
	// times can be compared.
	shopDomain = `<domain type='qemu'><name>%s</name><memory unit='MiB'>256</memory>%s<features><acpi/><apic/></features><cpu mode='maximum'/>
		<devices><disk type='file'><driver type='raw'/><source file='%s'/><target dev='vda' bus='virtio'/><boot order='1'/></disk>%s
		<interface type='bridge'><source bridge='%s'/><model type='virtio'/></interface>
		<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
		<console type='pty'/><video><model type='vga'/></video></devices></domain>`
	shopDataDisk = `<disk type='file'><driver type='raw'/><source file='%s'/><target dev='vdb' bus='virtio'/></disk>`
)

// shopApplication is two protected VMs that run under a libvirt of the source site: db with BIOS,
// and web with UEFI. The source site has the bridges vlan20 and vlan30, and the standby site br20
// and br30.
type shopApplication struct {
	*drillSites
	source          *virttest.Daemon
	dbBoot, webBoot time.Duration // at the source, from the start until the port was open
}

// inShopNetwork reports whether the test runs in a network namespace of its own. If not, it has run
// the test in one.
func inShopNetwork(t *testing.T) bool {
	testenv.Need(t, append([]string{"ip", "/usr/bin/python3", "qemu-img"}, guest.DiskTools...)...)
	testenv.NeedRoot(t, "create a network namespace")
	if harness.InHub() == nil {
		if err := (guest.Disk{}).Fetch(t.Context(), "../../build/guest"); err != nil {
			t.Fatal(err)
		}
		inNetwork(t, nil)
		return false
	}
	return true
}

// startShopApplication returns when the node has a point in which db has the orders 42, and the
// plan shop. db has a second disk of the given size, which starts with dataBytes of random data
// that the guest does not read.
func startShopApplication(t *testing.T, ctx context.Context, size, dataBytes int64) *shopApplication {
	setting := virttest.Bridges(t, 1, "vlan20", "vlan30", "br20", "br30")
	run(t, ctx, "sh", "-ec", `
		ip address add 10.0.20.1/24 dev vlan20
		ip address add 10.0.30.1/24 dev vlan30
		echo 1 >/proc/sys/net/ipv4/ip_forward`)

	a := &shopApplication{source: virttest.Start(t, setting)}
	a.drillSites = startDrillSites(t, ctx, setting)

	db := a.buildGuest(t, "db", guest.Disk{
		Firmware: guest.BIOS,
		Script:   shopDBScript,
		Files:    map[string]string{"srv/orders": a.file(t, "orders", "41\n")},
	})

	web := a.buildGuest(t, "web", guest.Disk{Firmware: guest.UEFI, Script: shopWebScript})
	a.source.Define(t, fmt.Sprintf(shopDomain, "db", shopBIOS, db, fmt.Sprintf(shopDataDisk, a.dataDisk(t, size, dataBytes)), "vlan20"))
	a.source.Define(t, fmt.Sprintf(shopDomain, "web", shopUEFI, web, "", "vlan30"))
	a.dbBoot, a.webBoot = a.boot(t, "db", "10.0.20.5:5432"), a.boot(t, "web", "10.0.30.11:80")

	scratch := virttest.Dir(t)
	for _, name := range []string{"db", "web"} {
		weir(t, ctx, a.gateway, "protect", "vm", name, "--libvirt", a.source.URI, "--scratch", scratch+":128M", "--every", "1h")
		testenv.Eventually(t, name+" is protected", func() error {
			p, err := client.Do(ctx, a.gateway.Client, calls.GetProtection, calls.OfMachine{Machine: name})
			if err == nil && p.Point == nil {
				err = fmt.Errorf("%+v", p)
			}
			return err
		})
		testenv.Progress(t, "%s is protected", name)
	}

	a.change(t, "db", "echo 42 >/srv/orders", "good")
	a.setWholePlan(t)
	return a
}

func (a *shopApplication) dataDisk(t *testing.T, size, dataBytes int64) string {
	t.Helper()
	f, err := os.Create(filepath.Join(a.dir, "data.img"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	if _, err = io.CopyN(f, rand.NewChaCha8([32]byte{}), dataBytes); err == nil {
		err = f.Truncate(size)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f.Name()
}

// boot starts a VM at the source, and returns the time until its port is open.
func (a *shopApplication) boot(t *testing.T, name, port string) time.Duration {
	t.Helper()
	began := time.Now()
	a.source.Virsh(t, "start", name)

	for {
		conn, err := net.DialTimeout("tcp", port, 100*time.Millisecond)
		if err == nil {
			conn.Close()
			break
		} else if time.Since(began) > shopWithin {
			t.Fatalf("%s has not opened its port: %v", name, err)
		}
		time.Sleep(50 * time.Millisecond) // testenv polls too rarely for a measurement
	}

	took := time.Since(began)
	testenv.Progress(t, "plain boot of %s: %.1f s", name, took.Seconds())
	return took
}

// shopWithin is ample for a boot on a busy machine, and shorter than the runner's limit for a test
// without progress.
const shopWithin = 160 * time.Second

func (a *shopApplication) setWholePlan(t *testing.T) {
	t.Helper()
	a.setPlan(t, "shop", shopNetworks, "steps:", "- - "+fmt.Sprintf(shopDB, shopWithin), "- - "+fmt.Sprintf(shopWeb, shopWithin))
}

// change runs a script in a VM at the source, and returns when the node has the result as a
// snapshot.
func (a *shopApplication) change(t *testing.T, name, script, snapshot string) {
	t.Helper()
	var reply struct {
		Return struct {
			PID, ExitCode int
			Exited        bool
		}
	}

	ask := func(command string) error {
		out, err := harness.Run(a.ctx, "virsh", "--connect", a.source.URI, "qemu-agent-command", "--timeout", "60", name, command)
		if err != nil {
			return err
		}
		return json.Unmarshal([]byte(out), &reply)
	}

	testenv.Eventually(t, "the agent of "+name+" has started the script", func() error {
		return ask(fmt.Sprintf(`{"execute":"guest-exec","arguments":{"path":"/bin/sh","arg":["-ec",%q]}}`, script+"; sync"))
	})

	testenv.Until(t, "the script has ended", func() bool {
		return ask(fmt.Sprintf(`{"execute":"guest-exec-status","arguments":{"pid":%d}}`, reply.Return.PID)) == nil && reply.Return.Exited
	})

	if reply.Return.ExitCode != 0 {
		t.Fatalf("%s in %s: exit status %d", script, name, reply.Return.ExitCode)
	}

	a.snapshot(t, name+"-vda", snapshot)
}

// loseSource destroys the gateway, the VMs and the networks of the source site, and routes its
// subnets to the standby site.
func (a *shopApplication) loseSource(t *testing.T) {
	t.Helper()
	if err := a.gateway.Kill(); err != nil {
		t.Fatal(err)
	}
	a.source.Virsh(t, "destroy", "db")
	a.source.Virsh(t, "destroy", "web")
	if err := os.RemoveAll(a.gateway.Data); err != nil {
		t.Fatal(err)
	}
	run(t, a.ctx, "sh", "-ec", "for n in 20 30; do ip link delete vlan$n; ip address add 10.0.$n.1/24 dev br$n; done")
}

// expectOrders checks the orders that a server at an address has.
func (a *shopApplication) expectOrders(t *testing.T, address, want string) {
	t.Helper()
	if got := strings.TrimSpace(run(t, a.ctx, "busybox", "wget", "-Y", "off", "-q", "-O", "-", "http://"+address+"/orders")); got != want {
		t.Errorf("%s has the orders %q, want %q", address, got, want)
	}
}

// nodeReadBytes returns how much the node's process has read from files and sockets.
func (s *drillSites) nodeReadBytes(t *testing.T) (n int64) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.node.PID()))
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d", &n)
	}
	if err != nil {
		t.Fatal(err)
	}
	return n
}
