package daemon

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// hookGrace is how long to wait for the output of a killed hook to close.
const hookGrace = 5 * time.Second

// KillWithChildren gives a hook its own process group. Its children are then killed with it when
// its context ends, and Ctrl-C at the daemon's terminal does not interrupt it.
func KillWithChildren(c *exec.Cmd) {
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error {
		if err := syscall.Kill(-c.Process.Pid, syscall.SIGKILL); !errors.Is(err, syscall.ESRCH) {
			return err
		}
		return os.ErrProcessDone
	}
	c.WaitDelay = hookGrace
}
