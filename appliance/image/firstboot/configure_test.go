package firstboot

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/target/errkind"
)

// An appliance without boot settings asks for its settings and remembers the answers.
func TestAsked(t *testing.T) {
	b := newBench(t)
	disk := b.disk(t, "vdb", 1<<30)
	if roles, err := b.SetupOrAsk(t.Context()); err != nil || len(roles) != 0 {
		t.Fatalf("roles %v, %v", roles, err)
	}
	if b.UnconfiguredReason() == "" || !strings.Contains(b.read(t, "etc/systemd/network/10-weir.network"), "DHCP=yes") {
		t.Errorf("it cannot be asked: %q", b.UnconfiguredReason())
	}
	if d := b.Disks(); len(d) != 1 || d[0].Name != "vdb" || d[0].Reason != "" {
		t.Errorf("disks %+v", d)
	}

	s := trialSettings(false)
	if _, err := b.Configure(t.Context(), s); !errors.Is(err, ErrNoDisk) {
		t.Errorf("nobody agreed to format: %v", err)
	}
	if slices.ContainsFunc(b.ran, func(s string) bool { return strings.HasPrefix(s, "mkfs") }) {
		t.Fatalf("ran %q", b.ran)
	}

	s.FormatDataDisk = true
	roles, err := b.Configure(t.Context(), s)
	if err != nil || !slices.Equal(roles, []string{"up"}) {
		t.Fatalf("roles %v, %v", roles, err)
	}
	if !slices.Contains(b.ran, "mkfs.ext4 -q -F -L weir-data -m 1 "+disk+" 1047552k") || b.UnconfiguredReason() != "" {
		t.Errorf("unset %q, ran %q", b.UnconfiguredReason(), b.ran)
	}
	if got := b.read(t, "etc/weir/up.yaml"); !strings.Contains(got, "0.0.0.0:8480") {
		t.Errorf("configuration %q", got)
	}
	if _, err := b.Configure(t.Context(), s); !errors.Is(err, ErrIsSetUp) {
		t.Errorf("a second time: %v", err)
	}

	b.ran = nil
	if err := b.Start(t.Context(), roles); err != nil || !slices.Contains(b.ran, "systemctl start --no-block weir-up.service") {
		t.Errorf("%v, ran %q", err, b.ran)
	}

	roles, err = b.SetupOrAsk(t.Context()) // the next start
	if err != nil || !slices.Equal(roles, []string{"up"}) || b.read(t, "etc/hostname") != "gw1\n" {
		t.Errorf("at the next start: %v, %v", roles, err)
	}
}

// The second of two concurrent setup attempts gets an error that says so.
func TestAskedByTwo(t *testing.T) {
	b := newBench(t)
	unlock, err := b.lock()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.Configure(t.Context(), Settings{}); err == nil || !strings.Contains(err.Error(), "someone else") {
		t.Errorf("beside another: %v", err)
	}

	unlock()
	if _, err := b.Configure(t.Context(), Settings{}); !errors.Is(err, ErrIsSetUp) {
		t.Errorf("after the other: %v", err)
	}
}

// With several data disks, setup does not guess which one holds the data.
func TestSeveralDataDisks(t *testing.T) {
	b := newBench(t)
	for _, name := range []string{"vdb", "vdc"} {
		if err := label(b.disk(t, name, 1<<30), dataLabel); err != nil {
			t.Fatal(err)
		}
	}

	if _, err := b.Setup(t.Context()); !errors.Is(err, ErrNoDisk) || !strings.Contains(err.Error(), "vdb") || !strings.Contains(err.Error(), "vdc") {
		t.Errorf("with two: %v", err)
	}
	if roles, err := b.SetupOrAsk(t.Context()); err != nil || len(roles) != 0 || b.UnconfiguredReason() == "" {
		t.Errorf("it does not ask: %v, %v", roles, err)
	}
}

// updateDisk attaches an update file, signed if key names a key file.
func (b *bench) updateDisk(t *testing.T, name, version, key string) {
	t.Helper()
	part := `{"bytes": 1, "sha256": "` + strings.Repeat("0", 64) + `"}`
	manifest := `{"format": 1, "version": "` + version + `", "files": {"vmlinuz": ` + part + `, "initrd": ` + part + `, "root.squashfs": ` + part + `, "entry.cfg": ` + part + `}}`
	var file bytes.Buffer
	w := tar.NewWriter(&file)
	err := w.WriteHeader(&tar.Header{Name: slots.ManifestName, Size: int64(len(manifest)), Mode: 0o644})
	if _, werr := w.Write([]byte(manifest)); err != nil || werr != nil || w.Close() != nil {
		t.Fatal(err, werr)
	}

	dev := b.disk(t, name, 1<<20)
	if err := os.WriteFile(dev, file.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	if key == "" {
		return
	}
	if _, err := slots.Sign(dev, key); err != nil {
		t.Fatal(err)
	}
}

// TestUpdateFile checks that the only update disk is chosen, or else the newest signed one.
func TestUpdateFile(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	public, err := slots.NewKey(key)
	if err != nil {
		t.Fatal(err)
	}

	b := newBench(t)
	b.disk(t, "vda", 1<<20)
	if _, err := b.UpdateFile(nil); !errors.Is(err, errkind.NotFound) {
		t.Errorf("without one: %v", err)
	}

	for _, x := range []struct {
		disk, version string
		signed        bool
		want          string // "": none
	}{
		{"vdd", "2", false, "vdd"},
		{"vde", "2", false, ""},
		{"vdf", "1.9", true, "vdf"}, {"vdb", "1.10", true, "vdb"}, {"vdc", "1.8", true, "vdb"}, {"vdg", "1.2", true, "vdb"},
	} {
		signer := ""
		if x.signed {
			signer = key
		}

		b.updateDisk(t, x.disk, x.version, signer)
		f, err := b.UpdateFile([]slots.PublicKey{public})
		if (err == nil) != (x.want != "") {
			t.Errorf("with %s: %v", x.disk, err)
		}
		if err != nil {
			continue
		}
		if f.Name() != filepath.Join(b.Dev, x.want) {
			t.Errorf("with %s it is %s, want %s", x.disk, f.Name(), x.want)
		}
		if n, err := f.Seek(0, 1); n != 0 || err != nil || f.Close() != nil {
			t.Errorf("it stands at %d, %v", n, err)
		}
	}
}
