package slots

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/target/errkind"
)

// newBoot is a boot partition with one version, 1.
func newBoot(t *testing.T, cmdline string) *Boot {
	t.Helper()
	b := &Boot{Dir: t.TempDir(), Cmdline: cmdline, Run: func(context.Context, ...string) error { return nil }}
	p, err := Env{Current: "1"}.encode()
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.MkdirAll(b.versionDir("1"), 0o755), os.WriteFile(b.env(), p, 0o600)); err != nil {
		t.Fatal(err)
	}

	for name := range parts {
		if err := os.WriteFile(filepath.Join(b.versionDir("1"), name), []byte("old "+name), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	return b
}

// wants checks the content of boot.env. The floor defaults to the current version.
func (b *Boot) wants(t *testing.T, want Env) {
	t.Helper()
	if want.Floor == "" {
		want.Floor = want.Current
	}
	if e, err := b.Env(); err != nil || e != want {
		t.Errorf("boot.env says %+v, %v, want %+v", e, err, want)
	}
}

func sumOf(p []byte) string {
	sum := sha256.Sum256(p)
	return hex.EncodeToString(sum[:])
}

// updateFile returns an update file whose manifest and entries were modified by change.
func updateFile(t *testing.T, name string, change func(m *Manifest, entries map[string][]byte)) []byte {
	t.Helper()
	m, entries := Manifest{Format: 1, Version: name, Files: map[string]Part{}}, map[string][]byte{}
	for part := range parts {
		p := []byte(part + " of " + name)
		entries[part], m.Files[part] = p, Part{int64(len(p)), sumOf(p)}
	}

	if change != nil {
		change(&m, entries)
	}

	var out bytes.Buffer
	w := tar.NewWriter(&out)
	b, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}

	add := func(name string, b []byte) {
		if err := w.WriteHeader(&tar.Header{
			Name:   name,
			Size:   int64(len(b)),
			Mode:   0o644,
			Format: tar.FormatUSTAR,
		}); err != nil {
			t.Fatal(err)
		}
		if _, err := w.Write(b); err != nil {
			t.Fatal(err)
		}
	}

	add(ManifestName, b)
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		add(name, entries[name])
	}

	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// TestUpdate covers an update that boots successfully, and its rollback.
func TestUpdate(t *testing.T) {
	ctx := t.Context()
	b := newBoot(t, "weir.version=1")
	if _, err := b.Rollback(ctx); !errors.Is(err, errkind.NotFound) {
		t.Errorf("back from the first version: %v", err)
	}
	if err := b.SetDataDisk(ctx, "a-disk"); err != nil {
		t.Fatal(err)
	}

	m, err := b.Install(ctx, bytes.NewReader(updateFile(t, "2", nil)), Overrides{Unsigned: true})
	if err != nil || m.Version != "2" {
		t.Fatalf("%+v, %v", m, err)
	}

	b.wants(t, Env{Current: "1", Next: "2", Data: "a-disk"})
	if p, err := os.ReadFile(filepath.Join(b.versionDir("2"), "initrd")); err != nil || string(p) != "initrd of 2" {
		t.Errorf("part %q, %v", p, err)
	}

	// The next boot runs version 2, and GRUB has cleared the entry for it.
	if err := b.setEnv(Env{Current: "1", Data: "a-disk"}); err != nil {
		t.Fatal(err)
	}

	b.Cmdline = "quiet weir.version=2 weir.trial"
	if !b.OnTrial() || b.Running() != "2" {
		t.Errorf("version %q, on trial %v", b.Running(), b.OnTrial())
	}

	asked := 0
	b.Run = func(_ context.Context, args ...string) error {
		if asked++; args[0] == "systemctl" && asked < 4 {
			return errors.New("not yet")
		}
		return nil
	}

	if err := b.Trial(ctx, []string{"weir-up.service"}, 3, time.Millisecond); err != nil {
		t.Fatal(err)
	}

	b.wants(t, Env{Current: "2", Previous: "1", Data: "a-disk", Floor: "2"})
	if to, err := b.Rollback(ctx); err != nil || to != "1" {
		t.Errorf("back to %q, %v", to, err)
	}

	b.wants(t, Env{Current: "1", Previous: "2", Data: "a-disk", Floor: "2"})

	// A new update replaces the version that was rolled back.
	b.Cmdline = "weir.version=1"
	if _, err := b.Install(ctx, bytes.NewReader(updateFile(t, "3", nil)), Overrides{Unsigned: true}); err != nil {
		t.Fatal(err)
	}

	b.wants(t, Env{Current: "1", Next: "3", Data: "a-disk", Floor: "2"})
	if id, err := b.DataDisk(); err != nil || id != "a-disk" {
		t.Errorf("the data disk is %q, %v", id, err)
	}
	if _, err := os.Stat(b.versionDir("2")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("version 2 is still there: %v", err)
	}
}

// A version older than any that has booted successfully needs explicit consent, even after a
// rollback. After it boots, the next update must still be newer than the newest version.
func TestOlderUpdate(t *testing.T) {
	ctx := t.Context()
	b := newBoot(t, "weir.version=1.10")
	if err := b.setEnv(Env{Current: "1.10", Previous: "1"}); err != nil {
		t.Fatal(err)
	}

	install := func(version string, agreed bool, want error) {
		t.Helper()
		before, err := b.Env()
		if err != nil {
			t.Fatal(err)
		}

		_, err = b.Install(ctx, bytes.NewReader(updateFile(t, version, nil)), Overrides{Unsigned: true, Older: agreed})
		if !errors.Is(err, want) {
			t.Errorf("installed %s: %v, want %v", version, err, want)
		}
		if want != nil {
			b.wants(t, before)
		}
	}

	install("1.9", false, ErrOlder)
	if _, err := b.Rollback(ctx); err != nil {
		t.Fatal(err)
	}

	b.Cmdline = "weir.version=1"
	b.wants(t, Env{Current: "1", Previous: "1.10", Floor: "1.10"})
	install("1.9", false, ErrOlder) // the rolled-back version counts too
	install("1.9", true, nil)
	b.wants(t, Env{Current: "1", Next: "1.9", Floor: "1.10"})
	b.Cmdline = "weir.version=1.9 weir.trial"

	if err := b.Confirm(ctx); err != nil {
		t.Fatal(err)
	}

	b.wants(t, Env{Current: "1.9", Previous: "1", Floor: "1.10"})
	install("1.9.1", false, ErrOlder)
	install("1.10", false, nil)
}

// TestTrialEnds: a version that does not come up is not confirmed.
func TestTrialEnds(t *testing.T) {
	b := newBoot(t, "weir.version=2 weir.trial")
	b.Run = func(_ context.Context, args ...string) error {
		if args[0] == "systemctl" {
			return errors.New("failed")
		}
		return nil
	}

	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()

	if err := b.Trial(ctx, []string{"weir-up.service"}, 1, time.Millisecond); err == nil || !strings.Contains(err.Error(), "weir-up.service") {
		t.Errorf("the trial ended with %v", err)
	}

	b.wants(t, Env{Current: "1"})
}

// After any invalid update file, the current version still boots and nothing of the file remains.
func TestBadUpdates(t *testing.T) {
	for name, change := range map[string]func(m *Manifest, entries map[string][]byte){
		"another format":    func(m *Manifest, _ map[string][]byte) { m.Format = 2 },
		"version a path":    func(m *Manifest, _ map[string][]byte) { m.Version = "../x" },
		"version of GRUB's": func(m *Manifest, _ map[string][]byte) { m.Version = "a b" },
		"no version":        func(m *Manifest, _ map[string][]byte) { m.Version = "" },
		"the current one":   func(m *Manifest, _ map[string][]byte) { m.Version = "1" },
		"a part too many":   func(m *Manifest, _ map[string][]byte) { m.Files["more"] = m.Files["initrd"] },
		"a part is a path": func(m *Manifest, _ map[string][]byte) {
			m.Files["../initrd"] = m.Files["initrd"]
			delete(m.Files, "initrd")
		},
		"a bad digest":      func(m *Manifest, _ map[string][]byte) { m.Files["initrd"] = Part{Bytes: 11, SHA256: "00"} },
		"a flipped bit":     func(_ *Manifest, e map[string][]byte) { e["root.squashfs"][3] ^= 1 },
		"a byte too many":   func(_ *Manifest, e map[string][]byte) { e["vmlinuz"] = append(e["vmlinuz"], 0) },
		"a part is missing": func(_ *Manifest, e map[string][]byte) { delete(e, "vmlinuz") },
		"another part":      func(_ *Manifest, e map[string][]byte) { e["a"] = []byte("x") },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBoot(t, "weir.version=1")
			_, err := b.Install(t.Context(), bytes.NewReader(updateFile(t, "2", change)), Overrides{Unsigned: true})
			if !errors.Is(err, ErrUpdate) && !errors.Is(err, errkind.Conflict) {
				t.Errorf("installed: %v", err)
			}
			b.wants(t, Env{Current: "1"})
			list, err := os.ReadDir(b.versionDir(""))
			if err != nil || len(list) != 2 {
				t.Errorf("left behind: %v, %v", list, err)
			}
		})
	}

	good := updateFile(t, "2", nil)
	for n := 0; n < len(good)-1024; n += 512 { // an archive ends with 1,024 zero bytes that are not needed
		b := newBoot(t, "weir.version=1")
		if _, err := b.Install(t.Context(), bytes.NewReader(good[:n]), Overrides{Unsigned: true}); !errors.Is(err, ErrUpdate) && err == nil {
			t.Errorf("the first %d of %d bytes were installed", n, len(good))
		}
		b.wants(t, Env{Current: "1"})
	}
}

func FuzzEnv(f *testing.F) {
	p, err := Env{Current: "1.2", Next: "3"}.encode()
	if err != nil {
		f.Fatal(err)
	}

	f.Add(p)
	f.Add([]byte(fmt.Sprintf("%scurrent=x\n%0994d", envHead, 0)))

	f.Fuzz(func(t *testing.T, b []byte) {
		e, err := parseEnv(b)
		if err != nil {
			return
		}
		p, err := e.encode()
		if err != nil {
			t.Fatal(err)
		}
		if again, err := parseEnv(p); err != nil || again != e {
			t.Errorf("%+v became %+v, %v", e, again, err)
		}
	})
}

func FuzzPeek(f *testing.F) {
	f.Add([]byte("weir-update.json"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if m, err := Peek(bytes.NewReader(b)); err == nil && m.check() != nil {
			t.Errorf("took %+v", m)
		}
	})
}

// TestVersionThatCannotOpenTheData checks that neither a rollback nor an update, even with all
// overrides, selects such a version.
func TestVersionThatCannotOpenTheData(t *testing.T) {
	b := newBoot(t, "weir.version=3")
	b.Oldest = "2"
	before := Env{Current: "3", Previous: "1", Floor: "3"}
	if err := b.setEnv(before); err != nil {
		t.Fatal(err)
	}

	install := func(version string) error {
		_, err := b.Install(t.Context(), bytes.NewReader(updateFile(t, version, nil)), Overrides{Unsigned: true, Older: true})
		return err
	}

	_, rollback := b.Rollback(t.Context())
	for _, err := range []error{rollback, install("1.9")} {
		if !errors.Is(err, errkind.Conflict) || !strings.Contains(err.Error(), "version 2 or later") {
			t.Errorf("got %v, want a refusal that names version 2", err)
		}
	}

	b.wants(t, before)

	if err := install("2"); err != nil {
		t.Errorf("the advice of the refusal does not work: %v", err)
	}
}
