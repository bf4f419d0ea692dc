package harness

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	readyTimeout = 60 * time.Second
	stopTimeout  = 60 * time.Second
	pollInterval = 10 * time.Millisecond
)

// Spec describes how to start a weir process.
type Spec struct {
	Binary string
	Args   []string // command and flags, without --data
	Data   string   // data directory; created if it does not exist
	Log    string   // file to which stdout and stderr are appended
	Env    []string // added to the environment of this process

	MayFail bool // the process counts as ready even if its health state is "failed"
}

// diskPlaceFlags returns the flags that let a provider node keep standby disks in the temporary
// directories, unless the test has chosen the places. All tests would share the default directory.
// The harness changes no other setting.
func (s Spec) diskPlaceFlags() []string {
	if !slices.Contains(s.Args, "provider") { // weir may be an argument of a wrapper
		return nil
	}

	settings := strings.Join(s.Args, " ")
	if i := slices.Index(s.Args, "--config"); i >= 0 {
		file, _ := os.ReadFile(s.Args[i+1]) // the daemon reports an error
		settings += string(file)
	}
	if strings.Contains(settings, "disk-places") || strings.Contains(settings, "disk_places") {
		return nil
	}

	// The node creates files in the first place, which therefore belongs to this test alone.
	return []string{"--disk-places", filepath.Dir(s.Data), "--disk-places", os.TempDir()}
}

// Daemon is a running weir process.
type Daemon struct {
	Spec
	Addresses api.Addresses
	Client    *client.Client

	cmd    *exec.Cmd
	exited chan struct{} // closed when the process has ended and its status is known
}

// Start starts the process and waits until its frontends are open. If the process does not become
// ready, the error includes the end of its log.
func (s Spec) Start(ctx context.Context) (*Daemon, error) {
	d, err := s.Launch()
	if err != nil {
		return nil, err
	}
	if err := d.ready(ctx); err != nil {
		_ = d.Kill()
		return nil, fmt.Errorf("weir %s did not get ready: %w\n%s", s.Args[0], err, d.LogTail())
	}
	return d, nil
}

// Launch starts the process without waiting for it. The Daemon has neither Addresses nor a Client.
func (s Spec) Launch() (*Daemon, error) {
	if err := os.MkdirAll(s.Data, 0o755); err != nil {
		return nil, err
	}
	if err := os.Remove(filepath.Join(s.Data, "run", "addresses.json")); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err // a killed process leaves a stale file, which must not be read
	}

	log, err := os.OpenFile(s.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()

	leafKey := testenv.LeafKeyVariable + "=" + testenv.LeafKey(filepath.Base(s.Data))
	d := &Daemon{Spec: s, exited: make(chan struct{})}
	d.cmd = exec.Command(s.Binary, slices.Concat(s.Args, s.diskPlaceFlags(), []string{"--data", s.Data})...)
	d.cmd.Env = slices.Concat(os.Environ(), []string{leafKey}, s.Env)
	d.cmd.Stdout, d.cmd.Stderr = log, log

	if err := d.cmd.Start(); err != nil {
		return nil, err
	}

	go func() {
		defer close(d.exited)
		_ = d.cmd.Wait() // the outcome stays in d.cmd.ProcessState
	}()

	return d, nil
}

// ready waits until the process has published its addresses and reports that it is healthy.
func (d *Daemon) ready(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	err := d.poll(ctx, func() error {
		found, err := runfile.InDir(d.Data)
		d.Addresses = found.Addresses
		return err
	})
	if err != nil {
		return err
	}
	if d.Client, err = client.New(client.Options{Data: d.Data}); err != nil {
		return err
	}

	return d.poll(ctx, func() error {
		h, err := d.Client.Health(ctx)
		if d.MayFail && h.State == api.HealthFailed {
			return nil
		}
		return err
	})
}

// poll calls try until it succeeds, ctx is done or the process ends.
func (d *Daemon) poll(ctx context.Context, try func() error) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()

	for {
		err := try()
		if err == nil {
			return nil
		}
		select {
		case <-d.exited:
			return fmt.Errorf("the process ended: %v", d.cmd.ProcessState)
		case <-ctx.Done():
			return fmt.Errorf("%w; last: %w", ctx.Err(), err)
		case <-tick.C:
		}
	}
}

// PID returns the process id.
func (d *Daemon) PID() int { return d.cmd.Process.Pid }

// Exited returns a channel that is closed when the process has exited.
func (d *Daemon) Exited() <-chan struct{} { return d.exited }

// Alive reports whether the process is still running.
func (d *Daemon) Alive() bool {
	select {
	case <-d.exited:
		return false
	default:
		return true
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (d *Daemon) Kill() error {
	err := d.cmd.Process.Kill()
	<-d.exited
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// Stop sends SIGTERM and waits for the process to exit. It kills the process after stopTimeout. A
// timeout or a non-zero exit status is an error.
func (d *Daemon) Stop() error {
	if err := d.cmd.Process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}

	timer := time.NewTimer(stopTimeout)
	defer timer.Stop()

	select {
	case <-d.exited:
	case <-timer.C:
		return errors.Join(fmt.Errorf("weir %s does not end after SIGTERM\n%s", d.Args[0], d.Stacks()), d.Kill())
	}

	if !d.cmd.ProcessState.Success() {
		return fmt.Errorf("weir %s: %v\n%s", d.Args[0], d.cmd.ProcessState, d.LogTail())
	}
	return nil
}

// Restart starts the process again with the same Spec. The old process must have exited.
func (d *Daemon) Restart(ctx context.Context) (*Daemon, error) {
	if d.Alive() {
		return nil, fmt.Errorf("process %d still runs", d.PID())
	}
	return d.Spec.Start(ctx)
}

// LogTail returns the end of the process's log.
func (d *Daemon) LogTail() string {
	b, err := os.ReadFile(d.Log)
	if err != nil {
		return err.Error()
	}
	const max = 6000
	if len(b) > max {
		b = b[len(b)-max:]
	}
	return string(b)
}

// WaitListening waits until addr accepts a TCP connection.
func WaitListening(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()

	tick := time.NewTicker(pollInterval)
	defer tick.Stop()

	for {
		conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
		if err == nil {
			return conn.Close()
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("nothing listens at %s: %w", addr, err)
		case <-tick.C:
		}
	}
}

// Stacks ends a hung process with SIGQUIT and returns its goroutine dump.
func (d *Daemon) Stacks() string {
	if err := d.cmd.Process.Signal(syscall.SIGQUIT); err != nil {
		return err.Error()
	}

	select {
	case <-d.exited:
	case <-time.After(5 * time.Second):
	}

	b, err := os.ReadFile(d.Log)
	if _, stacks, ok := bytes.Cut(b, []byte("SIGQUIT")); err == nil && ok {
		return string(stacks)
	}
	return d.LogTail()
}
