package firstboot

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var errCut = errors.New("the power is lost")

// cutAt makes the bench's nth command or system disk change fail. It returns the counter of such
// steps.
func (b *bench) cutAt(n int) *int {
	count := new(int)
	run := b.Run

	due := func() error {
		if *count++; *count == n {
			return errCut
		}
		return nil
	}

	b.Run = func(ctx context.Context, args ...string) error {
		if err := due(); err != nil {
			if args[0] == "mkfs.ext4" { // leave a partly formatted disk
				f, ferr := os.OpenFile(args[len(args)-2], os.O_RDWR, 0)
				if ferr != nil {
					return ferr
				}
				_, ferr = f.WriteAt([]byte("half"), 4096)
				return errors.Join(err, ferr, f.Close())
			}
			return err
		}

		return run(ctx, args...)
	}

	b.Own = func(string) error { return due() }
	return count
}

// restart simulates a reboot: mounts, /run and /etc are gone.
func (b *bench) restart(t *testing.T, run func(context.Context, ...string) error) {
	t.Helper()
	b.Run, b.Own, b.Memory.(*memory).fail = run, func(string) error { return nil }, nil
	err := errors.Join(os.WriteFile(filepath.Join(b.Root, "proc/self/mounts"), nil, 0o600), os.RemoveAll(filepath.Join(b.Root, "run")),
		os.RemoveAll(filepath.Join(b.Root, "etc")))
	if err != nil {
		t.Fatal(err)
	}
}

// TestCutOff interrupts the first boot at each step. The next boot resumes, formats a disk at most
// once more, and never reformats a finished one.
func TestCutOff(t *testing.T) {
	const user = "hostname: gw1\nweir:\n  format_data_disk: true\n  files: {certs/ca.crt: x}\n  roles: {gateway: {}, provider: {}}\n"
	for n := 1; ; n++ {
		b := newBench(t)
		run := b.Run
		b.Memory = &memory{}
		b.disk(t, "vdb", 1<<30)
		b.attachSettings(t, user, "instance-id: one")

		count := b.cutAt(n)
		if _, err := b.Setup(t.Context()); *count < n {
			if err != nil || n < 8 {
				t.Errorf("%d steps, %v", *count, err)
			}
			return
		} else if !errors.Is(err, errCut) {
			t.Errorf("step %d: %v", n, err)
		}

		finished := b.mounted() != ""
		b.restart(t, run)
		b.ran = nil

		roles, err := b.Setup(t.Context())
		if err != nil || !slices.Equal(roles, []string{"gateway", "provider"}) {
			t.Errorf("after step %d: %v, %v", n, roles, err)
		}
		if made := b.formatted(); finished && made > 0 || made > 1 {
			t.Errorf("after step %d: formatted %d times", n, made)
		}
	}
}

// TestConfigureFails makes each step of a manual setup fail. The setup can be retried at once, and
// after a restart.
func TestConfigureFails(t *testing.T) {
	s := trialSettings(true)
	for _, again := range []bool{true, false} {
		for n := 1; ; n++ {
			b := newBench(t)
			run := b.Run
			b.Memory = &memory{}
			b.disk(t, "vdb", 1<<30)

			if _, err := b.SetupOrAsk(t.Context()); err != nil {
				t.Fatal(err)
			}

			count := b.cutAt(n)
			if n == 1 {
				b.Memory.(*memory).fail = errCut
			}

			_, err := b.Configure(t.Context(), s)
			if *count < n {
				break
			}
			if !errors.Is(err, errCut) || b.UnconfiguredReason() == "" {
				t.Errorf("step %d: %v, unset %q", n, err, b.UnconfiguredReason())
			}

			if again {
				b.Run, b.Own, b.Memory.(*memory).fail = run, func(string) error { return nil }, nil
			} else {
				b.restart(t, run)
				if _, err := b.SetupOrAsk(t.Context()); err != nil {
					t.Fatal(err)
				}
				if b.UnconfiguredReason() == "" {
					continue // the settings were saved and are in effect
				}
			}

			if roles, err := b.Configure(t.Context(), s); err != nil || !slices.Equal(roles, []string{"up"}) {
				t.Errorf("after step %d: %v, %v", n, roles, err)
			}
		}
	}
}

// Unreadable settings do not prevent entering new ones, and are preserved.
func TestUnreadableSettings(t *testing.T) {
	b := newBench(t)
	if err := label(b.disk(t, "vdb", 1<<30), dataLabel); err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(b.data(), settingsPath)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("newer: yes\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if roles, err := b.SetupOrAsk(t.Context()); err != nil || len(roles) != 0 || !strings.Contains(b.UnconfiguredReason(), "newer") {
		t.Fatalf("%v, %v, %q", roles, err, b.UnconfiguredReason())
	}

	s := trialSettings(false)
	if roles, err := b.Configure(t.Context(), s); err != nil || len(roles) != 1 {
		t.Errorf("%v, %v", roles, err)
	}
	if p, err := os.ReadFile(path + ".unreadable"); err != nil || string(p) != "newer: yes\n" {
		t.Errorf("what was there: %q, %v", p, err)
	}
}
