package vm

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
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

	v := vmtest.New(t, vmtest.Options{Formats: []string{"raw"}, Size: 1 << 20})
	device := strings.TrimSpace(v.Tool("losetup", "--find", "--show", v.Images[0]))
	defer v.Tool("losetup", "--detach", device)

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
