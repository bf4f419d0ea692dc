package system

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"testing"

	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
)

// errLost is the outcome of a request whose connection ended before the answer.
var errLost = errors.New("connection lost")

// nbdDevice is an NBD connection as the stamped workload uses it.
type nbdDevice struct{ *client.Client }

func (d nbdDevice) WriteAt(p []byte, off int64, fua bool) error {
	return nbdLost(d.Client.WriteAt(p, off, fua))
}

func (d nbdDevice) WriteZeroes(off, n int64) error {
	return nbdLost(d.Client.WriteZeroes(off, n, false, false))
}

func (d nbdDevice) Flush() error { return nbdLost(d.Client.Flush()) }

func nbdLost(err error) error {
	if errors.Is(err, client.ErrDisconnected) {
		return fmt.Errorf("%w: %w", errLost, err)
	}
	return err
}

// iscsiDevice is an iSCSI session as the stamped workload uses it.
type iscsiDevice struct{ *initiator.Session }

func (d iscsiDevice) WriteAt(p []byte, off int64, fua bool) error {
	return iscsiLost(d.Session.WriteAt(p, off, fua))
}

func (d iscsiDevice) Flush() error { return iscsiLost(d.Sync()) }

// WriteZeroes sends WRITE SAME (16) with UNMAP and a block of zeroes (SBC-3, section 5.46).
func (d iscsiDevice) WriteZeroes(off, n int64) error {
	cdb := make([]byte, 16)
	cdb[0], cdb[1] = 0x93, 0x08
	binary.BigEndian.PutUint64(cdb[2:], uint64(off/int64(d.BlockSize())))
	binary.BigEndian.PutUint32(cdb[10:], uint32(n/int64(d.BlockSize())))
	r, err := d.Command(cdb, make([]byte, d.BlockSize()), nil)
	if err == nil {
		err = r.Err()
	}
	return iscsiLost(err)
}

// iscsiLost wraps err in errLost unless it is a response from the target.
func iscsiLost(err error) error {
	var answered *initiator.StatusError
	if err == nil || errors.As(err, &answered) {
		return err
	}
	return fmt.Errorf("%w: %w", errLost, err)
}

// onlyLost reports whether err, the joined errors of a workload, is non-empty and consists only of
// errLost.
func onlyLost(err error) bool {
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		return errors.Is(err, errLost)
	}
	for _, e := range joined.Unwrap() {
		if !errors.Is(e, errLost) {
			return false
		}
	}
	return true
}

// connections attaches each crash volume twice: the first over two NBD connections, the others over
// NBD and iSCSI.
func connections(t *testing.T, ctx context.Context, d *harness.Daemon) (devs []stamp.Device, numbers []uint32, closeAll func()) {
	t.Helper()
	var closers []func() error
	for number, name := range crashVolumes {
		share(t, ctx, d, name)

		for connection := range 2 {
			if number > 0 && connection == 1 {
				s, err := initiator.Dial(ctx, d.Addresses.ISCSI, printedTarget(d, name), initiator.Options{})
				if err != nil {
					t.Fatal(err)
				}
				devs, closers = append(devs, iscsiDevice{s}), append(closers, s.Close)
			} else {
				c, err := client.Dial(d.Addresses.NBD, printedExport(d, name))
				if err != nil {
					t.Fatal(err)
				}
				if c.Flags&client.FlagMultiConn == 0 {
					t.Error("the frontend does not say that a flush on one connection covers the others")
				}
				devs, closers = append(devs, nbdDevice{c}), append(closers, c.Close)
			}

			numbers = append(numbers, uint32(number))
		}
	}

	return devs, numbers, func() {
		for _, end := range closers {
			_ = end()
		}
	}
}

// share allows several concurrent writers on a volume, because each test session counts as a
// separate client.
func share(t *testing.T, ctx context.Context, d *harness.Daemon, volume string) {
	t.Helper()
	rules, err := d.Client.Access(ctx, volume)
	if err == nil && !rules.Sharing {
		rules.Sharing = true
		_, err = d.Client.SetAccess(ctx, volume, rules)
	}
	if err != nil {
		t.Fatal(err)
	}
}
