package site

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

const udevd = "/lib/systemd/systemd-udevd"

// confineUdev runs udevd with the directory $0 as /dev, and with one rule, so that it touches no
// other device of the computer. Like a distribution's rules, that rule raises an event whenever a
// writer closes a device.
const confineUdev = `
touch "$0/null"
mount --bind /dev/null "$0/null"
mount --rbind "$0" /dev
for dir in /run /etc/udev /lib/udev/rules.d /usr/lib/udev/rules.d /usr/local/lib/udev; do
	[ ! -d $dir ] || mount -t tmpfs tmpfs $dir
done
echo 'ACTION!="remove", SUBSYSTEM=="block", TEST=="/dev/$kernel", OPTIONS+="watch"' >/lib/udev/rules.d/watch.rules
exec "$1"
`

// udev is a private udevd for the test's loop devices.
type udev struct{ dev string }

func startUdev(t *testing.T) *udev {
	if os.Getuid() != 0 {
		return nil
	}

	testenv.Need(t, udevd, "losetup")
	u := &udev{dev: virttest.Dir(t)}
	cmd := exec.Command("unshare", "--mount", "--net", "--propagation", "private", "sh", "-ec", confineUdev, u.dev, udevd)
	cmd.SysProcAttr, cmd.Stderr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}, os.Stderr

	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return u
}

// loopDevice returns a block device with the content of a file, once udev watches it.
func (s *site) loopDevice(file string) string {
	loop, err := harness.OpenLoop(s.t.Context(), file)
	s.must(err)
	name := filepath.Base(loop.Name())
	device := filepath.Join(s.udev.dev, name)
	s.t.Cleanup(func() {
		os.Remove(device)
		loop.Close()
	})

	s.tool("cp", "--archive", loop.Name(), device)

	awaitEvent := func(cause func() error) {
		s.must(os.Chtimes(device, time.Time{}, time.Unix(1, 0)))
		testenv.Until(s.t, "udev has updated the times of "+device, func() bool {
			s.must(cause())
			info, err := os.Stat(device)
			return err == nil && info.ModTime().Unix() > 1
		})
	}

	awaitEvent(func() error { return os.WriteFile("/sys/block/"+name+"/uevent", []byte("change"), 0) })
	awaitEvent(func() error {
		f, err := os.OpenFile(device, os.O_WRONLY, 0)
		return errors.Join(err, f.Close())
	})

	return device
}
