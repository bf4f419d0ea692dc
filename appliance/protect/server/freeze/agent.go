package freeze

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// Request is what the agent asks of the freezer.
type Request struct {
	Mounts  []string      // one mount point for each file system
	Limit   time.Duration // from the first freeze to the thaw
	Records string        // an existing directory that is not on a disk
}

// grace is how long the agent waits beyond the limit before it kills the freezer.
const grace = 2 * time.Second

// Run starts command, which must call Serve, and returns after the thaw. The freeze ends early when
// ctx is done.
func Run(ctx context.Context, command []string, r Request) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // so that a signal to the agent's process group does not reach it
	var complaint bytes.Buffer
	cmd.Stderr = &complaint

	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}

	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting the freezer: %w", err)
	}

	_ = json.NewEncoder(in).Encode(r) // if the freezer has ended, Wait says why
	defer context.AfterFunc(ctx, func() { _ = in.Close() })()

	if _, err := bufio.NewReader(out).ReadString('\n'); err == nil { // the freeze begins
		defer time.AfterFunc(r.Limit+grace, func() { _ = cmd.Process.Kill() }).Stop()
	}
	if err = cmd.Wait(); err != nil && complaint.Len() > 0 {
		err = errors.New(strings.TrimPrefix(strings.TrimSpace(complaint.String()), "weir: "))
	}
	return errors.Join(err, Thaw(r.Records))
}

// Hold freezes file systems until Thaw is called with the same records, which is also needed after
// an error. Unlike Run, it fails for a file system that cannot be frozen, or that another program
// has frozen and may thaw.
func Hold(mounts []string, records string) error {
	for i, mount := range mounts {
		if _, err := freezeRecorded(kernel{}, records, i, mount); err != nil {
			return err
		}
	}
	return nil
}

// CheckHeld returns an error unless all the file systems are frozen. The kernel reveals that only
// by refusing another freeze.
func CheckHeld(mounts []string) error {
	for _, mount := range mounts {
		switch err := (kernel{}).freeze(mount); {
		case err == nil:
			return errors.Join(fmt.Errorf("another program has thawed or mounted %s", mount), kernel{}.thaw(mount))
		case !errors.Is(err, syscall.EBUSY):
			return err
		}
	}
	return nil
}

const recordPrefix = "frozen-"

// freezeRecorded freezes file system number i, and returns the path of its record.
func freezeRecorded(k system, records string, i int, mount string) (record string, err error) {
	record = filepath.Join(records, fmt.Sprint(recordPrefix, i))
	if err = os.WriteFile(record, []byte(mount), 0o600); err == nil {
		err = k.freeze(mount)
	}
	if err != nil {
		_ = os.Remove(record) // it may not exist
	}
	return record, err
}

// Thaw thaws the file systems that a freezer has left frozen, and no others. Call it only while no
// freezer runs.
func Thaw(records string) error { return thawRecorded(kernel{}, records) }

func thawRecorded(k system, records string) error {
	paths, _ := filepath.Glob(filepath.Join(records, recordPrefix+"*")) // the pattern is valid
	var errs []error
	for _, record := range paths {
		mount, err := os.ReadFile(record)
		if err == nil && len(mount) > 0 {
			err = k.thaw(string(mount))
		}
		if err == nil {
			err = os.Remove(record)
		}
		errs = append(errs, err)
	}

	return errors.Join(errs...)
}
