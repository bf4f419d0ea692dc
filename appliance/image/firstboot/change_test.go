package firstboot

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/strict"
	"github.com/weirstor/weir/appliance/setup/service"
	"github.com/weirstor/weir/raftstore/enroll"
)

const savedPath = "var/lib/weir/" + settingsPath

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (b *bench) boot(t *testing.T) {
	t.Helper()
	b.restart(t, b.Run)
	b.ran = nil
	_, err := b.Setup(t.Context())
	must(t, err)
}

// runningNode returns an appliance with two cards. Its node does not start if its settings contain
// the word missing.
func runningNode(t *testing.T) *bench {
	b := newBench(t)
	b.Memory = &memory{}
	b.disk(t, "vdb", 1<<30)

	for _, n := range []string{"0", "1"} {
		dir := filepath.Join(b.Sys, "class/net/eth"+n)
		must(t, os.MkdirAll(dir+"/device", 0o755))
		must(t, os.WriteFile(dir+"/address", []byte("52:54:00:00:00:0"+n), 0o600))
		b.addresses["eth"+n] = []string{"10.0." + n + ".99"}
	}

	run := b.Run
	b.Run = func(ctx context.Context, args ...string) error {
		starts := args[0] == "systemctl" && args[1] != "stop" && !slices.Contains(args, timesyncUnit)
		if starts && strings.Contains(b.read(t, "etc/weir/provider.yaml"), "missing") {
			return errors.New("exit status 1")
		}
		return run(ctx, args...)
	}

	b.attachSettings(t, `weir: {format_data_disk: true, roles: {provider: {admin: ":8480", advertise: "10.0.0.99:8481"}}}`, "instance-id: one")
	b.boot(t)
	return b
}

func (b *bench) contains(t *testing.T, path, want string) {
	t.Helper()
	if got := b.read(t, path); !strings.Contains(got, want) {
		t.Errorf("%s lacks %q:\n%s", path, want, got)
	}
}

func TestReplaceRoleSettings(t *testing.T) {
	b := runningNode(t)
	saved, file := b.read(t, savedPath), b.read(t, "etc/weir/provider.yaml")
	for text, cause := range map[string]string{
		"admin: :8480\nlisen: x":        "line 2",
		"replicas: 2":                   "no browser could reach",
		"admin: :8480\ncerts: /missing": "did not start: the cause; the previous settings stay",
	} {
		if err := b.ReplaceRoleSettings(t.Context(), roleProvider, text); !errors.Is(err, api.ErrInvalid) || !strings.Contains(err.Error(), cause) {
			t.Errorf("%q: %v", text, err)
		}
		if b.read(t, savedPath) != saved || b.read(t, "etc/weir/provider.yaml") != file {
			t.Errorf("%q has changed the settings", text)
		}
	}

	if !slices.Contains(b.ran, "systemctl restart weir-provider.service") {
		t.Errorf("the node was not started again: %q", b.ran)
	}

	must(t, b.ReplaceRoleSettings(t.Context(), roleProvider, "admin: :8480\nreplicas: 2 # two racks"))
	b.boot(t)
	b.contains(t, "etc/weir/provider.yaml", "replicas: 2 # two racks")
}

func TestBadLaterBootSettings(t *testing.T) {
	for roles, cause := range map[string]string{"{gateway: {token: x}}": "token", "{provider: {certs: /missing}}": "the cause"} {
		b := runningNode(t)
		saved := b.read(t, savedPath)
		b.attachSettings(t, "weir: {network: {address: 10.9.9.9/8}, roles: "+roles+"}", "instance-id: two")
		b.boot(t)
		must(t, b.ConfirmBootSettings(t.Context()))
		b.contains(t, "etc/weir/provider.yaml", "10.0.0.99:8481")
		b.contains(t, "etc/systemd/network/10-weir.network", "DHCP=yes")
		if b.read(t, savedPath) != saved || !strings.Contains(b.LastError(), cause) {
			t.Errorf("%s: last error %q, saved:\n%s", roles, b.LastError(), b.read(t, savedPath))
		}
	}
}

var twoCards = []api.NetworkCard{{
	Name:    "eth1",
	Address: "10.0.1.5/24",
	MTU:     9000,
}, {
	Name:    "eth0",
	Address: "10.0.0.5/24",
	Gateway: "10.0.0.1",
}}

func TestReplaceNetwork(t *testing.T) {
	b := runningNode(t)
	for _, cards := range [][]api.NetworkCard{
		{{Name: "eth2"}},
		{{Name: "eth0"}, {MAC: "52:54:00:00:00:00"}},
		{{Name: "eth0", Address: "10.0.0.5"}},
		{{Name: "eth0", Address: "10.0.0.5/24", Gateway: "10.0.1.1"}},
		{{Name: "eth0", Gateway: "10.0.0.1"}},
		{{Name: "eth0", DNS: []string{"fe80::1%a\nDHCP=no"}}},
		{{Name: "eth0", MTU: ParseMTU("jumbo")}},
		{{Name: "eth0", Address: "10.0.0.5/24"}, {Name: "eth1", Address: "10.0.0.5/16"}},
	} {
		if err := b.ReplaceNetwork(t.Context(), cards); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%+v: %v", cards, err)
		}
	}

	must(t, b.ReplaceNetwork(t.Context(), twoCards))
	b.boot(t)
	const second = "etc/systemd/network/09-weir-525400000001.network"
	b.contains(t, second, "MACAddress=52:54:00:00:00:01\n\n[Link]\nMTUBytes=9000\n\n[Network]\nAddress=10.0.1.5/24\n")
	b.contains(t, "etc/systemd/network/09-weir-525400000000.network", "Address=10.0.0.5/24\nGateway=10.0.0.1\n")
	b.contains(t, "etc/weir/provider.yaml", "10.0.0.5:8481")

	must(t, b.ReplaceNetwork(t.Context(), twoCards[1:]))
	restarted := slices.Contains(b.ran, "systemctl restart weir-provider.service")
	if restarted || exists(b.Root, second) || !slices.Contains(b.ran, "ip link set dev eth1 mtu 1500") {
		t.Errorf("after the return of eth1 to DHCP: ran %q", b.ran)
	}
}

// Release 0.5.0 refuses unknown keys, and may change the network before the next update.
func TestCardsAfterRollback(t *testing.T) {
	b := runningNode(t)
	must(t, b.ReplaceNetwork(t.Context(), twoCards))

	var released struct {
		Instance string               `yaml:"instance"`
		Format   bool                 `yaml:"format_data_disk"`
		Network  Network              `yaml:"network"`
		Roles    map[string]yaml.Node `yaml:"roles"`
		Files    map[string]string    `yaml:"files"`
	}

	must(t, strict.Decode([]byte(b.read(t, savedPath)), &released))
	if released.Network.Address != "10.0.0.5/24" {
		t.Errorf("the release has the network %+v", released.Network)
	}

	released.Network.Address = "10.0.0.6/24"
	text, err := yaml.Marshal(released)
	must(t, errors.Join(err, os.WriteFile(filepath.Join(b.Root, savedPath), text, 0o600)))

	if cards := b.Cards(); cards[0].Address != "10.0.0.6/24" {
		t.Errorf("after the next update: %+v", cards)
	}
}

// The file system grows only while it is mounted, and a failure does not keep the roles from
// starting.
func TestGrowAtBoot(t *testing.T) {
	b := runningNode(t)
	dev := b.mounted()
	f, err := os.OpenFile(dev, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()

	_, err = f.WriteAt(binary.LittleEndian.AppendUint32(nil, 1023<<10), 1024+4) // s_blocks_count_lo, of 1 KiB each
	must(t, err)

	var sizes []string
	run := b.Run
	b.Run = func(ctx context.Context, args ...string) error {
		if args[0] == "resize2fs" && b.mounted() == dev {
			sizes = append(sizes, args[2])
			return errCut
		}
		return run(ctx, args...)
	}

	b.boot(t)
	must(t, f.Truncate(2<<30))
	b.boot(t)

	if !slices.Equal(sizes, []string{"2096128K"}) || !strings.Contains(b.LastError(), "added space") {
		t.Errorf("resized to %q, last error %q", sizes, b.LastError())
	}
}

// After a power cut during a resize, the replay of the journal enlarges the file system. The kernel
// then needs a second mount.
func TestInterruptedResizeIsMountedAgain(t *testing.T) {
	b := runningNode(t)
	dev := b.mounted()
	f, err := os.OpenFile(dev, os.O_RDWR, 0)
	must(t, err)
	defer f.Close()

	must(t, f.Truncate(2<<30))

	var commands []string
	run := b.Run
	b.Run = func(ctx context.Context, args ...string) error {
		if slices.Contains(args, dev) || slices.Contains(args, b.data()) {
			commands = append(commands, args[0])
		}
		if args[0] == "mount" && slices.Contains(args, dev) {
			_, err := f.WriteAt(binary.LittleEndian.AppendUint32(nil, 1536<<10), 1024+4) // s_blocks_count_lo, of 1 KiB each
			must(t, err)
		}
		return run(ctx, args...)
	}

	for _, want := range []string{"mount umount mount resize2fs", "mount resize2fs"} {
		commands = nil
		b.boot(t)
		if got := strings.Join(commands, " "); got != want {
			t.Errorf("the boot ran %q, want %q", got, want)
		}
	}
}

// A disk that takes the name of the chosen one is not formatted in its place.
func TestChosenDisk(t *testing.T) {
	b := newBench(t)
	attach := func(name, serial string) {
		b.disk(t, name, 1<<30)
		must(t, service.WriteFile(filepath.Join(b.Sys, "class/block", name, "serial"), 0o600, []byte(serial)))
	}

	attach("vdb", "one")
	attach("vdc", "two")
	chosen := b.Disks()[1].ID
	attach("vdc", "three")

	if err := b.useDisk(t.Context(), chosen); !errors.Is(err, api.ErrInvalid) || b.formatted() > 0 {
		t.Fatalf("%v, ran %q", err, b.ran)
	}

	attach("vdc", "two")
	for range 2 {
		must(t, b.useDisk(t.Context(), chosen))
	}

	if disks := b.Disks(); b.formatted() != 1 || disks[0].Reason != "" || !disks[1].Mounted {
		t.Errorf("disks %+v, ran %q", disks, b.ran)
	}
}

// A set-up joins from its final address, keeps the client's address meanwhile, and has both again
// after a failure.
func TestSetupSwitchesAddressFirst(t *testing.T) {
	b := runningNode(t)
	b.Run = func(_ context.Context, args ...string) error {
		if command := strings.Join(args, " "); args[0] == "ip" || command == "systemctl start systemd-networkd.service" {
			b.ran = append(b.ran, command)
		}
		return nil
	}

	must(t, b.Reopen(t.Context()))
	b.ran = nil

	a := &Activation{
		Machine: b.Machine,
		WebDir:  webCertificate(t),
		Join: func(context.Context, string, string, string, []string) error {
			b.ran = append(b.ran, "join")
			return errCut
		},
	}

	token, err := enroll.NewToken("gateway", nil, []string{"p1.example:8481"})
	must(t, err)

	in := api.SetupRequest{
		Role:      api.ApplianceGateway,
		Password:  "correct horse 7",
		JoinToken: " " + token.String() + "\r\n",
		Cards:     twoCards[1:],
		DataDisk:  b.Disks()[1].ID,
	}

	p, err := a.Plan(t.Context(), in, Origin{LocalIP: "10.0.0.99"})
	must(t, err)
	if _, err := a.Apply(t.Context(), p); !errors.Is(err, errCut) {
		t.Fatal(err)
	}

	const (
		addNew = "ip address replace 10.0.0.5/24 dev eth0"
		flush  = "ip address flush dev eth0 scope global"
		start  = "systemctl start systemd-networkd.service"
	)

	want := []string{addNew, flush, start, "ip address replace 10.0.0.99/32 dev eth0", "join", flush, start, addNew}
	if !slices.Equal(b.ran, want) || exists(b.Root, "etc/systemd/network/09-weir-525400000000.network") {
		t.Errorf("ran %q", b.ran)
	}
}
