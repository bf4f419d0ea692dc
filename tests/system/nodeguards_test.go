package system

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// oddName contains characters that are special to shells, systemd, QEMU options and URIs.
const oddName = `a b'c"d;e$(echo f)${g},h=i&j#k%41+\n*`

// restartWith stops a daemon, and starts it with more flags.
func restartWith(t *testing.T, ctx context.Context, d *harness.Daemon, flags ...string) *harness.Daemon {
	t.Helper()
	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}
	spec := d.Spec
	spec.Args = append(spec.Args, flags...)
	return start(t, ctx, spec)
}

func TestNodeWritesOnlyDiskPlaces(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	s := startSite(t, ctx, "--volume", "v:4M")
	s.provider = restartWith(t, ctx, s.provider, "--disk-places", "anywhere") // even that has limits
	d, listed, other := s.gateway, t.TempDir(), t.TempDir()
	notes := filepath.Join(other, "notes.txt")
	if err := os.WriteFile(notes, []byte("somebody's"), 0o600); err != nil {
		t.Fatal(err)
	}

	weir(t, ctx, d, "snapshot", "create", "v@one")

	refused := func(why string, in api.DiskAdd) {
		t.Helper()
		in.Volume = "v"
		added, err := d.Client.AddDisk(ctx, in)
		if err != nil {
			wants(t, err.Error(), why)
			return
		}
		testenv.Eventually(t, "a node that was slow to look refuses "+in.Place, func() error { return diskSays(ctx, d, added.ID, why) })
		weir(t, ctx, d, "disk", "detach", added.ID, "--force")
	}

	refused("not a disk image", api.DiskAdd{Kind: "raw", Place: notes, Policy: "overwrite"})
	refused("line end", api.DiskAdd{Kind: "raw", Place: other + "/a\nb=c"})
	added, err := d.Client.AddDisk(ctx, api.DiskAdd{Volume: "v", Kind: "raw", Place: notes})
	if err != nil {
		t.Fatal(err)
	}

	testenv.Eventually(t, "a conflict, which leaves a sidecar", func() error { return diskSays(ctx, d, added.ID, "it has content") })
	weir(t, ctx, d, "disk", "detach", added.ID, "--force")
	refused("not a disk image", api.DiskAdd{Kind: "raw", Place: notes, Policy: "resync"})

	if b, err := os.ReadFile(notes); string(b) != "somebody's" {
		t.Errorf("the file has %d bytes now, %v", len(b), err)
	}

	s.provider.Args = s.provider.Args[:len(s.provider.Args)-2]
	s.provider, other = restartWith(t, ctx, s.provider, "--disk-places", listed), t.TempDir()
	weir(t, ctx, d, "snapshot", "create", "v@two")
	refused("disk_places", api.DiskAdd{Kind: "raw", Place: other + "/v.img"})
	refused("disk_places", api.DiskAdd{Kind: "nbd", Place: "nbd+unix:///v?socket=" + other + "/socket"})
	wants(t, declined(t, ctx, d, 2, "migrate", "start", "--instant", "--place", "v="+other+"/v.img"), "disk_places")

	if made, _ := os.ReadDir(other); len(made) > 0 {
		t.Errorf("the node has made %v", made)
	}

	disk := filepath.Join(listed, oddName)
	weir(t, ctx, d, "disk", "add", "v", "raw", disk)
	waitDisks(t, ctx, d, "v")
	hook(t, d, "start", `printf %s "$WEIR_DISKS" >`+other+"/told")
	weir(t, ctx, d, "migrate", "start")
	weir(t, ctx, d, "migrate", "cutover")

	if b, err := os.ReadFile(other + "/told"); string(b) != "v="+disk {
		t.Errorf("the hook was told %q, %v", b, err)
	}
}

func diskSays(ctx context.Context, d *harness.Daemon, id, words string) error {
	disks, err := d.Client.Disks(ctx)
	for _, disk := range disks {
		if disk.ID == id && strings.Contains(disk.Error, words) {
			return nil
		}
	}
	return errors.Join(err, errors.New("the disk does not say: "+words))
}

// Clones served by a node enforce the volume's access rules: after an instant cutover, after a rule
// change, and when the gateway is gone.
//
//weir:extra
func TestClonesAtANodeFollowTheRules(t *testing.T) {
	testenv.Need(t, "nbdinfo", "iscsi-inq")
	ctx := testContext(t, 3*time.Minute)
	s := startSite(t, ctx, "--volume", "host:4M", "--volume", "chap:4M", "--volume", "cert:4M")
	ca, web, stranger, places := newAuthority(t), t.TempDir(), t.TempDir(), t.TempDir()
	ca.issue(web, "server", "node")
	ca.issue(web, "client", "web")
	ca.issue(stranger, "client", "stranger")
	tls := []string{"--nbd-tls", "allow", "--nbd-tls-cert", web + "/server-cert.pem", "--nbd-tls-key", web + "/server-key.pem", "--nbd-tls-clients", web + "/ca-cert.pem"}
	d := restartWith(t, ctx, s.gateway, tls...)
	const secret = "twelve-or-more"
	testenv.NeedRoot(t, "run a client as another user")
	move := []string{"migrate", "start", "--instant"}
	for volume, rules := range map[string]api.Access{
		"host": {Hosts: []api.AccessEntry{{Name: "127.7.7.7"}}},
		"chap": {Users: []api.AccessUser{{Name: "alice", Secret: secret}}},
		"cert": {TLS: []api.AccessEntry{{Name: "web"}}},
	} {
		if _, err := d.Client.SetAccess(ctx, volume, rules); err != nil {
			t.Fatal(err)
		}
		move = append(move, "--place", volume+"="+filepath.Join(places, volume+oddName))
	}

	weir(t, ctx, d, "snapshot", "create", "host@one")
	wants(t, declined(t, ctx, d, 5, move...), "would let no host attach", "chap", "--serve-iscsi")
	node := restartWith(t, ctx, s.provider, append(tls, "--serve-iscsi", "127.0.0.1:0")...)
	weir(t, ctx, d, "snapshot", "create", "host@two")
	weir(t, ctx, d, move...)
	weir(t, ctx, d, "migrate", "cutover")

	guarded := func(clone string) map[string]api.CloneVolume {
		t.Helper()
		v := servedBy(t, ctx, node, clone)
		for _, x := range v {
			run(t, ctx, "nbdinfo", "--size", x.Attach.NBD) // the node's own administrator
			fails(t, ctx, "setpriv", "--reuid", "65534", "nbdinfo", "--size", x.Attach.NBD)
			fails(t, ctx, "iscsi-inq", x.Attach.ISCSI)
		}

		run(t, ctx, "iscsi-inq", strings.Replace(v["chap"].Attach.ISCSI, "//", "//alice%"+secret+"@", 1))
		fails(t, ctx, "iscsi-inq", strings.Replace(v["chap"].Attach.ISCSI, "//", "//alice%not-the-secret@", 1))
		overTLS := strings.Replace(v["cert"].Attach.NBD, "nbd:", "nbds:", 1) + "?tls-certificates="
		run(t, ctx, "nbdinfo", "--size", overTLS+web)
		fails(t, ctx, "nbdinfo", "--size", overTLS+stranger)
		return v
	}

	host := guarded("cutover-")["host"]
	weir(t, ctx, d, "volume", "access", "set", "host", "--host", "127.0.0.1")
	testenv.Eventually(t, "the node lets the host in", func() error {
		_, err := harness.Run(ctx, "iscsi-inq", host.Attach.ISCSI)
		return err
	})

	attached, err := initiator.Dial(ctx, node.Addresses.ISCSI, strings.Split(host.Attach.ISCSI, "/")[3], initiator.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer attached.Close()

	wants(t, weir(t, ctx, node, "session", "list"), host.Export)
	weir(t, ctx, d, "volume", "access", "set", "host", "--host", "", "--host", "127.7.7.7")

	testenv.Eventually(t, "the node cuts the host off", func() error {
		if attached.ReadAt(make([]byte, 4096), 0) == nil {
			return errors.New("it is attached")
		}
		return nil
	})

	if err := d.Stop(); err != nil {
		t.Fatal(err)
	}

	node = restartWith(t, ctx, node)
	testenv.Eventually(t, "the node serves a point", func() error {
		_, err := node.Client.CreateClone(ctx, api.CloneCreate{
			Group:    "main",
			Point:    "one",
			Name:     "later",
			Writable: true,
		})
		return err
	})

	host = guarded("later")["host"]
	weir(t, ctx, node, "volume", "access", "set", "host", "--host", "127.0.0.1,ro")
	run(t, ctx, "nbdinfo", "--is", "read-only", host.Attach.NBD)
	inClear(t, node, secret)
}

// servedBy returns the volumes of the clone whose name has the given prefix.
func servedBy(t *testing.T, ctx context.Context, node *harness.Daemon, clone string) map[string]api.CloneVolume {
	t.Helper()
	clones, err := node.Client.Clones(ctx)
	if err != nil {
		t.Fatal(err)
	}

	out := make(map[string]api.CloneVolume)
	for _, c := range clones {
		for _, v := range c.Volumes {
			if strings.HasPrefix(c.Name, clone) {
				out[v.Volume] = v
			}
		}
	}

	return out
}

// TestFilesAreTheOwners starts each role with umask 000, and checks the permissions of every file
// that it creates.
//
//weir:extra
func TestFilesAreTheOwners(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	root, other := t.TempDir(), t.TempDir()
	run(t, ctx, weirBinary, "cluster", "init", "--out", other+"/certs", "--nodes", "p1", "--gateways", "gw")

	var given []string // paths that the test chose
	lax := func(role string, flags ...string) *harness.Daemon {
		data := filepath.Join(root, role)
		given = append(given, data)
		return start(t, ctx, harness.Spec{
			Binary: "sh",
			Data:   data,
			Log:    filepath.Join(other, role+".log"),
			Args:   append([]string{"-c", `umask 000; exec "$0" "$@"`, weirBinary, role, "--admin", "127.0.0.1:0"}, flags...),
		})
	}

	node := lax("provider", "--listen", "127.0.0.1:0", "--bootstrap", "--certs", other+"/certs/p1")
	hosts := []string{"--volume", "v:4M", "--nbd", "127.0.0.1:0", "--iscsi", "off", "--nbd-tls", "allow"}
	for _, d := range []*harness.Daemon{lax("up", hosts...), lax("gateway", append(hosts, "--providers", node.Addresses.Provider, "--certs", other+"/certs/gw")...)} {
		if err := os.WriteFile(d.Data+".old", []byte(strings.Repeat("\x01\x02", 2048)), 0o600); err != nil {
			t.Fatal(err)
		}

		hook(t, d, "freeze", `test "$(umask)" = 0000`)
		hook(t, d, "thaw", "true")

		for _, command := range [][]string{
			{"disk", "add", "v", "raw", d.Data + ".new"}, {"disk", "add", "v", "raw", d.Data + ".old", "--policy", "overwrite"},
			{"snapshot", "create", "v@one", "--consistent"}, {"wait", "v"}, {"volume", "access", "set", "v", "--host", "127.0.0.1"},
			{"snapshot", "serve", "v@one", "--writable", "--place", "v=" + d.Data + ".clone"}, {"token", "create", "t", "--role", "viewer"},
		} {
			weir(t, ctx, d, command...)
		}
	}

	files, saved := 0, 0
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) || path == root || slices.Contains(given, path) {
			return nil
		}
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		files, saved = files+1, saved+strings.Count(path, ".weir-saved-")
		return err
	})
	if err != nil || saved != 2 {
		t.Errorf("%d files of saved blocks, %v", saved, err)
	}

	t.Logf("%d files and folders", files)
}

// Other programs can connect to a socket with any name through the URI that Weir prints.
func TestSocketInURI(t *testing.T) {
	testenv.Need(t, "nbdinfo", "qemu-img")
	ctx := testContext(t, time.Minute)
	socket := filepath.Join(t.TempDir(), strings.ReplaceAll(oddName, ",", "\n")) // commas separate addresses
	d := start(t, ctx, upSpec(t, "--volume", "v:4M", "--nbd", "unix:"+socket))
	v, err := d.Client.Volume(ctx, "v")
	if err != nil {
		t.Fatal(err)
	}
	wants(t, run(t, ctx, "nbdinfo", "--size", v.Attach.NBD), "4194304")
	wants(t, run(t, ctx, "qemu-img", "info", v.Attach.NBD), "4194304")
}
