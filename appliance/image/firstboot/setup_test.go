package firstboot

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// bench is a simulated machine: disks are sparse files, and mounting only copies a directory name.
type bench struct {
	*Machine
	ran       []string
	addresses map[string][]string
}

func newBench(t *testing.T) *bench {
	t.Helper()
	dir := t.TempDir()
	b := &bench{addresses: map[string][]string{}}
	b.Machine = &Machine{
		Root:      filepath.Join(dir, "root"),
		Dev:       filepath.Join(dir, "dev"),
		Sys:       filepath.Join(dir, "sys"),
		Own:       func(string) error { return nil },
		Say:       t.Logf,
		Ports:     DefaultPorts,
		Addresses: func(card string) []string { return b.addresses[card] },
		Output: func(context.Context, string) string {
			return "time=1 level=INFO\nweir: the cause\n      run this\ntime=2 level=INFO\n"
		},
	}

	b.Run = func(_ context.Context, args ...string) error {
		b.ran = append(b.ran, strings.Join(args, " "))
		if args[0] == "mkfs.ext4" {
			return label(args[len(args)-2], dataLabel)
		}

		if medium := filepath.Join(b.Dev, "medium"); args[0] == "mount" && slices.Contains(args, medium) {
			dir := args[len(args)-1]
			if err := copyFile(medium+".gateway", filepath.Join(dir, "gateway.tar")); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
			return errors.Join(copyFile(medium+".user", filepath.Join(dir, "user-data")), copyFile(medium+".meta", filepath.Join(dir, "meta-data")))
		}

		if args[0] == "mount" {
			return os.WriteFile(filepath.Join(b.Root, "proc/self/mounts"), []byte(strings.Join(args[3:], " ")+" ext4 rw 0 0\n"), 0o600)
		}
		return nil
	}

	for _, d := range []string{filepath.Join(b.Root, "proc/self"), b.Dev, filepath.Join(b.Sys, "block"), filepath.Join(b.Sys, "class/block")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}

	return b
}

// trialSettings returns settings as the screen's menu composes them.
func trialSettings(format bool) Settings {
	s := (&Machine{Ports: DefaultPorts}).TrialSettings()
	s.Hostname = "gw1"
	s.FormatDataDisk = format
	return s
}

func copyFile(from, to string) error {
	p, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, p, 0o600)
}

// label makes a file look like an ext4 file system with the given label.
func label(dev, name string) error {
	f, err := os.OpenFile(dev, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	var super [1024]byte
	super[0x38], super[0x39] = 0x53, 0xEF
	copy(super[0x78:0x88], name)
	_, _ = rand.Read(super[0x68:0x78])
	_, err = f.WriteAt(super[:], 1024)
	return errors.Join(err, f.Close())
}

// disk adds a disk of size bytes.
func (b *bench) disk(t *testing.T, name string, size int64) string {
	t.Helper()
	dev := filepath.Join(b.Dev, name)
	err := errors.Join(os.WriteFile(dev, nil, 0o600), os.Truncate(dev, size), os.MkdirAll(filepath.Join(b.Sys, "block", name), 0o755),
		os.MkdirAll(filepath.Join(b.Sys, "class/block", name), 0o755),
		os.WriteFile(filepath.Join(b.Sys, "block", name, "ro"), []byte("0\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return dev
}

func (b *bench) attachSettings(t *testing.T, user, meta string) {
	t.Helper()
	dev := filepath.Join(b.Dev, "medium")
	err := errors.Join(os.WriteFile(dev, nil, 0o600), os.WriteFile(dev+".user", []byte(user), 0o600), os.WriteFile(dev+".meta", []byte(meta), 0o600),
		label(dev, "CIDATA"), os.MkdirAll(filepath.Join(b.Sys, "class/block/medium"), 0o755), os.MkdirAll(filepath.Join(b.Sys, "block/medium"), 0o755),
		os.WriteFile(filepath.Join(b.Sys, "block/medium/ro"), []byte("1\n"), 0o600))
	if err != nil {
		t.Fatal(err)
	}
}

func (b *bench) read(t *testing.T, path string) string {
	t.Helper()
	p, err := os.ReadFile(filepath.Join(b.Root, path))
	if err != nil {
		t.Error(err)
	}
	return string(p)
}

func TestSetup(t *testing.T) {
	b := newBench(t)
	disk := b.disk(t, "vdb", 1<<30)

	full := b.disk(t, "vda", 1<<30)
	if f, err := os.OpenFile(full, os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	} else if _, err := f.WriteAt([]byte{1}, 1<<30-1); err != nil || f.Close() != nil {
		t.Fatal(err)
	}

	b.attachSettings(t, goodUserData, "instance-id: one")
	roles, err := b.Setup(t.Context())
	if err != nil || !slices.Equal(roles, []string{"gateway", "provider"}) {
		t.Fatalf("roles %v, %v", roles, err)
	}
	if !slices.Contains(b.ran, "mkfs.ext4 -q -F -L weir-data -m 1 "+disk+" 1047552k") {
		t.Errorf("ran %q", b.ran)
	}
	if got := b.read(t, "etc/weir/certs/ca.crt"); got != "a certificate\n" {
		t.Errorf("file %q", got)
	}
	if got := b.read(t, "etc/weir/gateway.yaml"); !strings.Contains(got, "p1.example:8481") {
		t.Errorf("configuration %q", got)
	}

	const network = "Address=10.0.0.5/24\nGateway=10.0.0.1\nDNS=10.0.0.1\n"
	if got := b.read(t, "etc/systemd/network/10-weir.network"); !strings.HasSuffix(got, network) {
		t.Errorf("network %s", got)
	}

	b.contains(t, timesyncPath, "[Time]\nRootDistanceMaxSec=30\nNTP=10.0.0.2 ntp.example\n")
	if got := b.read(t, "etc/hostname"); got != "gw1\n" {
		t.Errorf("hostname %q", got)
	}

	// The medium is removed. Then come new boot settings for the same instance, and for another
	// instance.
	if err := os.Remove(filepath.Join(b.Dev, "medium")); err != nil {
		t.Fatal(err)
	}

	b.ran = nil
	if roles, err := b.Setup(t.Context()); err != nil || len(roles) != 2 {
		t.Errorf("without the medium: %v, %v", roles, err)
	}
	if slices.ContainsFunc(b.ran, func(s string) bool { return strings.HasPrefix(s, "mkfs") }) {
		t.Errorf("a disk was formatted again: %q", b.ran)
	}

	b.attachSettings(t, "weir: {roles: {up: {}}}", "instance-id: one")
	if roles, err := b.Setup(t.Context()); err != nil || len(roles) != 2 {
		t.Errorf("the same instance: %v, %v", roles, err)
	}

	b.attachSettings(t, "weir: {roles: {up: {}}}", "instance-id: two")
	if roles, err := b.Setup(t.Context()); err != nil || !slices.Equal(roles, []string{"up"}) {
		t.Errorf("another instance: %v, %v", roles, err)
	}
}

// TestNothingIsFormatted covers each reason for which a disk must not be formatted.
func TestNothingIsFormatted(t *testing.T) {
	for name, x := range map[string]struct {
		user string
		do   func(t *testing.T, b *bench)
		want error
	}{
		"no disk":       {goodUserData, func(*testing.T, *bench) {}, ErrNoDisk},
		"nobody agreed": {"weir: {roles: {up: {}}}", func(t *testing.T, b *bench) { b.disk(t, "vdb", 1<<30) }, ErrNoDisk},
		"two disks": {goodUserData, func(t *testing.T, b *bench) {
			b.disk(t, "vdb", 1<<30)
			b.disk(t, "vdc", 1<<30)
		}, ErrNoDisk},
		"small": {goodUserData, func(t *testing.T, b *bench) { b.disk(t, "vdb", 1<<20) }, ErrNoDisk},
		"a byte at the start": {goodUserData, func(t *testing.T, b *bench) {
			if err := os.WriteFile(b.disk(t, "vdb", 0), append(make([]byte, 1080), 0x53), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(filepath.Join(b.Dev, "vdb"), 1<<30); err != nil {
				t.Fatal(err)
			}
		}, ErrNoDisk},
		"partitions": {goodUserData, func(t *testing.T, b *bench) {
			b.disk(t, "vdb", 1<<30)
			if err := os.Mkdir(filepath.Join(b.Sys, "block/vdb/vdb1"), 0o755); err != nil {
				t.Fatal(err)
			}
		}, ErrNoDisk},
		"held": {goodUserData, func(t *testing.T, b *bench) {
			b.disk(t, "vdb", 1<<30)
			if err := os.MkdirAll(filepath.Join(b.Sys, "block/vdb/holders/dm-0"), 0o755); err != nil {
				t.Fatal(err)
			}
		}, ErrNoDisk},
		"read-only": {goodUserData, func(t *testing.T, b *bench) {
			b.disk(t, "vdb", 1<<30)
			if err := os.WriteFile(filepath.Join(b.Sys, "block/vdb/ro"), []byte("1\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}, ErrNoDisk},
		"bad user-data": {"weir: 5", func(t *testing.T, b *bench) { b.disk(t, "vdb", 1<<30) }, ErrSettings},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			x.do(t, b)
			b.attachSettings(t, x.user, "instance-id: one")
			if roles, err := b.Setup(t.Context()); !errors.Is(err, x.want) {
				t.Errorf("%v, %v, want %v", roles, err, x.want)
			}
			if slices.ContainsFunc(b.ran, func(s string) bool { return strings.HasPrefix(s, "mkfs") }) {
				t.Errorf("ran %q", b.ran)
			}
		})
	}

	b := newBench(t)
	if err := label(b.disk(t, "vdb", 1<<30), dataLabel); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Setup(t.Context()); !errors.Is(err, ErrNoSettings) {
		t.Errorf("without settings: %v", err)
	}
}
