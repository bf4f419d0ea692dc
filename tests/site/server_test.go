package site

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/classify/fs/fstest"
	"github.com/weirstor/weir/target/release"
)

func init() {
	scenarios["server"] = serverTravels
	scenarios["spanning-disks"] = storageSpansDisks
}

// server is the physical server db at the first gateway. Its disks are files, and the test plays
// its agent, with the agent's token.
type server struct {
	*site
	token    string
	firmware api.Firmware
	disks    []serverDisk
	last     api.SealedRound
}

type serverDisk struct {
	name, device string
	content      []byte // what the server or its copy has written
}

const serverCopy = "gw1-db" // the domain at the standby site

func (s *site) newServer() *server {
	in := calls.EnrollServerIn{OfMachine: calls.OfMachine{Machine: "db"}}
	in.Body.Gateway, in.Body.Every = "https://127.0.0.1:1", 3600 // the address is only printed
	enrolled, err := client.Do(s.t.Context(), s.api("gw1"), calls.EnrollServer, in)
	s.must(err)
	return &server{site: s, token: enrolled.Secret, firmware: api.FirmwareBIOS}
}

func (m *server) addDisk(name string, content []byte) {
	m.disks = append(m.disks, serverDisk{name, m.file("device", content), content})
}

// round sends the devices, and waits until the standby disks have them.
func (m *server) round() error { return m.roundAt(m.daemons["gw1"].Addresses.Admin) }

// roundWithoutGreeting is the round of an agent that does not send its release.
func (m *server) roundWithoutGreeting() error {
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: m.daemons["gw1"].Addresses.Admin})
		r.Out.Header.Del(release.Header)
	}})
	defer proxy.Close()
	return m.roundAt(proxy.URL)
}

func (m *server) roundAt(address string) error {
	connection, err := client.New(client.Options{Address: address, Token: m.token})
	m.must(err)
	defer connection.Close()

	agent := remote.Target{Client: connection}
	ctx, begin := m.t.Context(), api.RoundBegin{Identity: "the server"}
	def := api.MachineDefinition{CPUs: 1, MemoryBytes: 128 << 20, Firmware: m.firmware}
	for _, d := range m.disks {
		begin.Disks = append(begin.Disks, api.SourceDisk{Name: d.name, Size: int64(len(d.content)), BlockSize: 512})
		def.Disks = append(def.Disks, api.MachineDisk{Volume: "db-" + d.name, Bus: api.BusVirtio})
	}

	r, err := agent.BeginRound(ctx, "db", begin)
	if err != nil {
		return err
	}
	for _, d := range m.disks {
		m.must(agent.WriteRound(ctx, api.RoundDiskName{Machine: "db", Round: r.ID, Disk: d.name}, m.read(d.device), 0))
	}

	_, err = agent.Report(ctx, "db", api.ProtectorReport{})
	m.must(err)
	m.last, err = agent.SealRound(ctx, "db", r.ID, api.RoundSeal{Machine: &def})
	if err != nil {
		return err
	}

	m.await("the standby disks have the round", func() error {
		p, err := client.Do(ctx, m.api("gw1"), calls.GetProtection, calls.OfMachine{Machine: "db"})
		settled := p.Point != nil && p.Point.End >= p.Last.End && p.StandbyState == api.StandbyDisksReady
		if !settled || len(p.Disks) != len(m.disks) || p.Every != 3600 {
			return cmp.Or(err, fmt.Errorf("WRONG PROTECTION: %+v", p))
		}
		for _, d := range m.disks {
			if !bytes.Equal(m.read(m.standbyFile(d)), d.content) {
				return fmt.Errorf("WRONG STANDBY DISK for %s", d.name)
			}
		}
		return nil
	})

	return nil
}

func (m *server) standbyFile(d serverDisk) string { return m.named("disks/db-" + d.name + ".raw") }

func (m *server) restoreCommand(disks []serverDisk) []string {
	command := []string{"restore", "db", "--at", "latest", "--yes"}
	for _, d := range disks {
		command = append(command, "--disk", d.name+"="+d.device)
	}
	return command
}

// awaitRefusal repeats a command until it fails for the given reason. It must never succeed.
func (m *server) awaitRefusal(reason, daemon string, args ...string) {
	m.t.Helper()
	m.await("the command is refused with "+reason, func() error {
		r := <-m.begin(daemon, args...)
		if r.err == nil {
			m.t.Fatalf("FALSE SUCCESS:\n%s", r.out)
		}
		if strings.Contains(r.out+r.err.Error(), reason) {
			return nil
		}
		return r.err
	})
}

// writeInCopy changes every disk of the copy.
func (m *server) writeInCopy() {
	for i, d := range m.disks {
		value, off := byte(m.number()), m.rand.IntN(len(d.content)/cellBytes)*cellBytes
		m.standby.Virsh(m.t, "qemu-monitor-command", serverCopy, "--hmp",
			fmt.Sprintf(`qemu-io -d /machine/peripheral/virtio-disk%d/virtio-backend "write -f -P %d %d %d"`, i, value, off, cellBytes))
		copy(d.content[off:], cells{value}.bytes())
	}
}

// expectCopyProtected checks that a snapshot at the standby site has the copy's disks under the
// server's names.
func (m *server) expectCopyProtected() (snapshot string) {
	m.standby.Virsh(m.t, "suspend", serverCopy) // its firmware would only use the processor
	m.writeInCopy()
	snapshot = fmt.Sprint("away", m.number())
	m.repeat("dr", "snapshot", "create", "db@"+snapshot)

	for _, d := range m.disks {
		exported := m.path("raw")
		m.weir(node, "snapshot", "export", "db-"+d.name+"@"+snapshot, exported)
		if !bytes.Equal(m.read(exported), d.content) {
			m.t.Fatalf("WRONG POINT: disk %s differs from the copy", d.name)
		}
	}

	return snapshot
}

// comeHome follows "A physical server" in docs/reference/failback.md. The copy's last writes are in
// no round when it stops.
func (m *server) comeHome() {
	m.awaitRefusal("its copy is running", "gw1", m.restoreCommand(m.disks)...)
	m.writeInCopy()
	m.standby.Virsh(m.t, "destroy", serverCopy)
	m.awaitRefusal("only with all its disks", "gw1", m.restoreCommand(m.disks[1:])...)
	m.t.Log(m.weir("gw1", m.restoreCommand(m.disks)...))
	m.standby.Virsh(m.t, "undefine", "--nvram", serverCopy)

	for _, d := range m.disks {
		if !bytes.Equal(m.read(d.device), d.content) {
			m.t.Fatalf("WRONG DISK: %s differs from the copy", d.name)
		}
	}

	m.await("the standby gateway has given the server up", func() error {
		st, err := m.api("dr").Status(m.t.Context())
		if list := st.Protections(); slices.ContainsFunc(list, func(p api.Protection) bool { return strings.Contains(p.Machine, "db") }) {
			return fmt.Errorf("it has %+v", list)
		}
		return err
	})
}

// serverTravels fails a server over beside a VM, and later to a chosen point. Each of its disks has
// another name in the copy.
func serverTravels(t *testing.T, l *lab) {
	s := newSite(t, l)
	s.populate(1)
	s.protectOn(s.standby, "--all")
	m := s.newServer()
	m.firmware = api.FirmwareUEFISecure
	m.addDisk("nvme0n1", s.randomCells(128).bytes())
	m.addDisk("vda", s.randomCells(128).bytes())
	s.must(m.round())
	s.awaitReady()

	s.failOver(failover{selection: selection{vms: s.vms}, lost: true})
	if domain := s.standby.Virsh(t, "dumpxml", serverCopy); strings.Contains(domain, "<smm") {
		t.Fatalf("the copy has Secure Boot:\n%s", domain)
	}

	snapshot := m.expectCopyProtected()
	s.standby.Virsh(t, "destroy", serverCopy)
	s.tool("qemu-io", "-f", "raw", "-c", "write 0 1M", m.standbyFile(m.disks[1]))
	s.restart("dr")
	s.repeat("dr", "restore", "db", "--at", snapshot, "--yes", "--start")
	m.expectCopyProtected()
	m.comeHome()

	for _, d := range m.disks {
		s.weir("gw1", "disk", "add", "db-"+d.name, "raw", m.standbyFile(d), "--policy", "overwrite")
	}

	m.firmware = api.FirmwareBIOS
	s.must(m.round())
	s.failBack(selection{vms: s.vms})
	s.awaitReady()
	s.awaitOK()

	s.restart("gw1") // it forgets the agent's last call, for which the return would wait
	s.weir(node, "failover", "--plan", plan, "--machine", "db", "--at", fmt.Sprint(m.last.End), "--force")
	m.expectCopyProtected()
	m.comeHome()
	s.must(m.round())
	s.awaitReady()
}

// storageSpansDisks gives a server and a VM a logical volume that continues on a disk which is not
// protected.
func storageSpansDisks(t *testing.T, l *lab) {
	const broken = `only a part of logical volume "vg/root"`
	images := fstest.SpanningLVM(t)
	s := newSite(t, l)
	s.weir(node, "cluster", "defaults", "--standby", s.named("disks"))
	m := s.newServer()
	m.addDisk("sda", s.read(images[0]))
	s.must(m.round())
	s.repeat(node, "recovery", "new", plan, "--set")
	m.awaitRefusal(broken, node, "recovery", "check", plan)

	if err := m.roundWithoutGreeting(); !errors.Is(err, api.ErrConflict) {
		t.Fatalf("FALSE POINT: the round of an agent without a greeting was not refused: %v", err)
	}

	m.addDisk("sdb", s.read(images[1]))
	m.addDisk("sdc", s.randomCells(128).bytes())
	s.must(m.round())
	s.awaitReady()
	m.awaitRefusal("add --disk sda=DEVICE", "gw1", m.restoreCommand(m.disks[1:])...)
	s.weir("gw1", m.restoreCommand(m.disks[:2])...)

	domain := "<domain type='qemu'><name>app</name><memory unit='MiB'>32</memory><os><type arch='x86_64'>hvm</type></os><devices>"
	for i, image := range images {
		domain += fmt.Sprintf("<disk type='file'><source file='%s'/><target dev='vd%c'/></disk>", s.file("raw", s.read(image)), 'a'+i)
	}

	s.first.Virsh(t, "define", s.file("xml", []byte(domain+"</devices></domain>")))
	s.first.Virsh(t, "start", "app", "--paused")
	s.protectOn(s.first, "app", "--exclude", "vdb", "--exclude", "vdc")
	s.repeat("gw1", "snapshot", "create", "app@part")
	s.repeat("gw1", "migrate", "start", "--group", "app")
	m.awaitRefusal(broken, "gw1", "migrate", "cutover", "--group", "app")
	m.awaitRefusal(broken, node, "recovery", "check", plan)
	s.weir("gw1", "migrate", "abort", "--group", "app")
	s.protectOn(s.first, "app", "--exclude", "vdc")
	s.repeat("gw1", "snapshot", "create", "app@whole")
	s.awaitReady()
	s.repeat("gw1", "migrate", "start", "--group", "app")
	s.weir("gw1", "migrate", "cutover", "--group", "app")
}
