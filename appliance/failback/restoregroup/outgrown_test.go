package restoregroup

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/tests/testenv"
)

// A volume of 8 MiB is on a disk of 12 MiB. The content was laid out for either size.
func TestOutgrownDiskIsRefused(t *testing.T) {
	testenv.Need(t, "sfdisk", "mkfs.ext4", "mkfs.btrfs", "cryptsetup")

	volumes := []chain.VolumeState{{Name: "v", Size: 20 << 20}}
	images := []chain.Image{{Name: "v", Size: 24 << 20}}
	for _, format := range []string{
		"echo , | sfdisk -q --no-tell-kernel -X dos",
		"echo , | sfdisk -q --no-tell-kernel -X gpt",
		"mkfs.ext4 -q",
		"mkfs.btrfs -q --mixed",
		`truncate -s -1 "$0"; echo >>"$0"; echo key | cryptsetup -q luksFormat --type luks1 --pbkdf-force-iterations 1000`,
	} {
		for size, want := range map[string]error{"20M": nil, "24M": intercept.ErrImage} {
			path := filepath.Join(t.TempDir(), "disk")
			script := fmt.Sprintf(`truncate -s %s "$0"; %s "$0"; truncate -s 24M "$0"`, size, format)
			if out, err := exec.Command("sh", "-ec", script, path).CombinedOutput(); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
			if err := checkNotOutgrown(volumes, images, map[string]string{"v": path}); !errors.Is(err, want) {
				t.Errorf("%s on %s: %v, want %v", format, size, err, want)
			}
		}
	}
}
