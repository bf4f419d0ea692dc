package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/config"
)

// TestAuthorityInPart checks that the next start completes a CA whose creation was interrupted. If
// a file of the CA is lost later, the start fails and leaves the other file unchanged.
func TestAuthorityInPart(t *testing.T) {
	dir := t.TempDir()
	key, cert := filepath.Join(dir, "ca", "ca.key"), filepath.Join(dir, "ca", "ca.crt")
	if _, _, err := OwnCertificates(dir, time.Now()); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.Remove(cert), os.RemoveAll(filepath.Join(dir, "node")), os.RemoveAll(filepath.Join(dir, "gateway"))); err != nil {
		t.Fatal(err)
	}
	if _, _, err := OwnCertificates(dir, time.Now()); err != nil {
		t.Fatalf("after a first start that was cut off: %v", err)
	}

	before, err := os.ReadFile(key)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(cert); err != nil {
		t.Fatal(err)
	}
	if _, _, err := OwnCertificates(dir, time.Now()); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the certificate: %v", err)
	}
	if after, err := os.ReadFile(key); err != nil || string(after) != string(before) {
		t.Errorf("the key was changed: %v", err)
	}
}

// TestFirstStartUnderAWrongClock checks that the certificates need no restart when the clock is
// corrected. An expired certificate is renewed while the daemon runs.
func TestFirstStartUnderAWrongClock(t *testing.T) {
	right := time.Date(2027, time.March, 1, 0, 0, 0, 0, time.UTC)
	for _, hours := range []time.Duration{2, 9600, -140000} {
		dir := t.TempDir()
		if _, _, err := OwnCertificates(dir, right.Add(hours*time.Hour)); err != nil || OwnDirs(dir).Misdated(right) {
			t.Errorf("%d hours off: the certificates are misdated, %v", hours, err)
		}
	}
}

// A path that begins with ~ is refused, unless a directory really has that name.
func TestCheckDiskWithUnexpandedHome(t *testing.T) {
	t.Chdir(t.TempDir())
	check := func() error { return CheckDisk(&config.Disk{Volume: "web", Kind: "raw", Place: "~/web.img"}, true) }

	if err := check(); err == nil || !strings.Contains(err.Error(), "$HOME") {
		t.Errorf("without such a directory: %v", err)
	}

	if err := os.Mkdir("~", 0o700); err != nil {
		t.Fatal(err)
	}
	if err := check(); err != nil {
		t.Errorf("with such a directory: %v", err)
	}
}
