package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/server/freeze"
	"github.com/weirstor/weir/appliance/protect/server/host"
)

var (
	_ protect.Quiescer    = (*source)(nil)
	_ protect.StopChecker = (*source)(nil)
)

var errRestarted = errors.New("the server or its agent was restarted during the cutover")

// stop is the freeze that this process has made for a cutover.
type stop struct {
	machine   protect.Machine   // as described before the freeze, because Describe may write files
	rawWrites map[string]string // see host.RawWrites
	copied    bool              // a round was sealed since the freeze
}

// isStopped reports whether this agent or an earlier one has frozen the server for a cutover.
func isStopped(h host.Host) bool {
	_, err := os.Stat(h.Path(cutoverDir))
	return err == nil
}

// Quiesce implements protect.Quiescer by freezing the file systems. No time limit and no end of a
// process thaws them, because only the gateway knows whether the cutover has passed its fence.
func (s *source) Quiesce(ctx context.Context) error {
	if s.stop != nil {
		return nil
	}
	if isStopped(s.host) {
		return errRestarted
	}

	machine, err := s.Describe(ctx)
	if err != nil {
		return err
	}

	// This cannot follow the freeze: the sync of a file system in a file would wait for the thaw.
	if err := s.syncAll(ctx); err != nil {
		return err
	}

	mounts, rawWrites, err := s.writers()
	if err != nil {
		return err
	}

	s.log.Warn("freezing the file systems for a cutover; the server powers off when the cutover succeeds, and continues if it is rolled back")
	if err := os.Mkdir(s.host.Path(cutoverDir), 0o700); err != nil {
		return err
	}
	if err := freeze.Hold(mounts, s.host.Path(cutoverDir)); err != nil {
		return err
	}

	s.stop = &stop{machine: machine, rawWrites: rawWrites}
	return nil
}

// writers returns the file systems that a cutover freezes, with the root file system last, and the
// result of host.RawWrites.
func (s *source) writers() (mounts []string, rawWrites map[string]string, err error) {
	inv, err := inspect(s.host)
	if err != nil {
		return nil, nil, err
	}

	for _, m := range slices.Backward(inv.mounts) {
		if m.Freezes() && covered(m, s.disks) > 0 {
			mounts = append(mounts, m.Path)
		}
	}

	rawWrites, err = s.host.RawWrites(s.disks, inv.mounts)
	return mounts, rawWrites, err
}

// CheckStopped implements protect.StopChecker.
func (s *source) CheckStopped() error {
	if s.stop == nil || !s.stop.copied {
		return errRestarted
	}

	mounts, rawWrites, err := s.writers()
	if err != nil {
		return err
	}

	for device, counters := range rawWrites {
		if counters != s.stop.rawWrites[device] {
			return fmt.Errorf("a program has written to /dev/%s during the cutover; end that program", device)
		}
	}
	return freeze.CheckHeld(mounts)
}

// Resume implements protect.Quiescer.
func (s *source) Resume(context.Context) error {
	s.stop = nil
	return endStop(s.host)
}

// endStop thaws what a cutover has frozen.
func endStop(h host.Host) error {
	if err := freeze.Thaw(h.Path(cutoverDir)); err != nil {
		return err
	}
	return os.RemoveAll(h.Path(cutoverDir))
}

// powerOff turns the server off at once. A shutdown would have to thaw the file systems, and the
// applications would acknowledge writes that the destination lacks.
func powerOff() error {
	const message = "<0>weir-protect: powering off, because this server was moved by a cutover\n"
	_ = os.WriteFile("/dev/kmsg", []byte(message), 0) // only the console shows it

	if err := unix.Reboot(unix.LINUX_REBOOT_CMD_POWER_OFF); err != nil {
		return fmt.Errorf("powering the server off: %w", err)
	}
	return nil
}

// Log is the output for the agent's log. It drops the messages while the server is frozen for a
// cutover, because an agent that waits for its log file could never thaw that file.
type Log struct{ Out io.Writer }

func (l Log) Write(p []byte) (int, error) {
	if isStopped(host.Host{}) {
		return len(p), nil
	}
	return l.Out.Write(p)
}
