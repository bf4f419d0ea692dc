package vm

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

func TestDeviceWithoutCounters(t *testing.T) {
	testenv.NeedRoot(t, "for a loop device")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "disk")
	must(os.WriteFile(file, make([]byte, 1<<20), 0o600))
	loop, err := harness.OpenLoop(t.Context(), file)
	must(err)
	defer loop.Close()
	device := loop.Name()
	setting := "/sys/block/" + filepath.Base(device) + "/queue/iostats"
	defer os.WriteFile(setting, []byte("1"), 0) // it outlives the attachment
	for _, value := range []string{"1", "0"} {
		must(os.WriteFile(setting, []byte(value), 0))
		if _, err := WriteStamp(device); (err == nil) != (value == "1") {
			t.Errorf("with iostats %s, WriteStamp returns %v", value, err)
		}
		stamp, _, err := new(disk).statFile(device)
		must(err)
		testenv.Until(t, "a write changes the stamp", func() bool { // file times are coarse
			f, err := os.OpenFile(device, os.O_WRONLY|os.O_SYNC, 0)
			must(err)
			defer f.Close()
			_, err = f.WriteString(value)
			must(err)
			return !stampedFile{device, stamp}.hasStamp()
		})
	}
}
