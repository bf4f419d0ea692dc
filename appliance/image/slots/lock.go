package slots

import (
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/errkind"
)

// lockWait is long enough for any change except an installation.
const lockWait = 5 * time.Second

// lock keeps other processes, such as the screen's menu and the maintenance service, from changing
// the partition.
func (b *Boot) lock() (unlock func(), _ error) {
	dir, err := os.Open(b.Dir)
	if err != nil {
		return nil, err
	}

	for end := time.Now().Add(lockWait); ; time.Sleep(lockWait / 50) {
		err := unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		switch {
		case err == nil:
			return func() { _ = dir.Close() }, nil
		case !errors.Is(err, unix.EWOULDBLOCK):
			return nil, errors.Join(err, dir.Close())
		case time.Now().After(end):
			return nil, errors.Join(errkind.Conflict.Errorf("another update is being installed"), dir.Close())
		}
	}
}
