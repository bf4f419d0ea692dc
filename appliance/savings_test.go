package appliance

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/testenv"
)

func TestDiscardsAreNotSavings(t *testing.T) {
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)

	host := dial(t, s, "web")
	defer func() { _ = host.Close() }()

	data := make([]byte, 64<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)

	write := func() error { return host.WriteAt(data, 0, false) }
	discard := func() error { return host.Trim(0, 1<<20, false) }
	var want uint64
	for i, step := range []struct {
		name      string
		do        func() error
		dataBytes int
	}{
		{"a discard of an empty volume", discard, 0},
		{"a write", write, len(data)},
		{"the same write twice", func() error { return errors.Join(write(), write()) }, 2 * len(data)},
		{"a write of zeroes over data", func() error { return host.WriteAt(make([]byte, 8192), 0, false) }, 0},
		{"zeroing of data", func() error { return host.WriteZeroes(0, 32<<10, false, true) }, 0},
		{"a discard of data", discard, 0},
		{"a discard and a write", func() error { return errors.Join(discard(), write()) }, len(data)},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}

		want += uint64(step.dataBytes)
		ending(t, nil)(s.points.CreateSnapshot(t.Context(), "shop", fmt.Sprint("step", i)))

		testenv.Eventually(t, "the savings after "+step.name, func() error {
			w := shownGroup(s, "shop").Wire
			if w.CommittedBytes != want || w.SavedBytes != int64(want)-int64(w.SentBytes) {
				return fmt.Errorf("%+v, want %d committed bytes", w, want)
			}
			return nil
		})
	}
}

// The first sync of an adopted image sends data that no host has written. Its zeroes are not
// savings either.
func TestSavingsOfAFirstSync(t *testing.T) {
	s := start(t, api.RoleAll, withGroups(testConfig(t)))
	defer stop(t, s)

	image := filepath.Join(t.TempDir(), "image.raw")
	data := blockOf(1)
	if err := os.WriteFile(image, append(data, make([]byte, 1<<20)...), 0o600); err != nil {
		t.Fatal(err)
	}

	ending(t, nil)(s.volumes.CreateVolume(t.Context(), api.VolumeCreate{Name: "old", Group: "shop", Adopt: image}))
	testenv.Eventually(t, "the savings", func() error {
		if w := shownGroup(s, "shop").Wire; w.CommittedBytes != uint64(len(data)) {
			return fmt.Errorf("%+v, want %d committed bytes", w, len(data))
		}
		return nil
	})
}
