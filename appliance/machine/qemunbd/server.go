package qemunbd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
)

const (
	connectPoll = 5 * time.Millisecond
	outputMax   = 4 << 10 // bytes of the program's output in an error
)

// Options describe an image and the first client.
type Options struct {
	Image     map[string]any // QEMU's block options, in which no character of a path has a special meaning
	Writable  bool           // for one client; a read-only image may have eight
	OneClient bool           // removes the socket after Connect, so that a crash leaves no file
	Object    string         // an argument for --object, such as a secret

	// Connect is called until it succeeds. Its context ends with the server, which exits when its
	// last client has left.
	Connect func(context.Context, client.Place) error
}

// File returns the block options for a file or device. direct bypasses the page cache of a device,
// which would hide the writes of a VM or another host.
func File(path string, direct bool) map[string]any {
	file := map[string]any{"driver": "file", "filename": path}
	if st, err := os.Stat(path); err == nil && st.Mode().Type() == os.ModeDevice {
		if file["driver"] = "host_device"; direct {
			file["cache.direct"] = "on"
		}
	}
	return file
}

// Start serves an image until ctx ends or stop is called, which waits for the process. After an
// error, the process has exited.
func Start(ctx context.Context, opt Options) (stop func(), err error) {
	dir, err := os.MkdirTemp("", "weir-nbd-")
	if err != nil {
		return nil, err
	}

	place := client.Place{Network: "unix", Address: filepath.Join(dir, "nbd")}
	serving, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	running.Go(func() { cancel(serve(serving, opt, place.Address)) })

	stop = func() {
		cancel(nil)
		running.Wait()
		_ = os.RemoveAll(dir) // it holds only the socket
	}

	for backoff.Sleep(serving, connectPoll) == nil {
		if opt.Connect(serving, place) == nil {
			if opt.OneClient {
				_ = os.RemoveAll(dir) // stop tries again
			}
			return stop, nil
		}
	}

	stop()
	return nil, context.Cause(serving)
}

func serve(ctx context.Context, opt Options, socket string) error {
	image, err := json.Marshal(opt.Image)
	if err != nil {
		return err
	}

	args, signal := []string{"--read-only", "--shared=8"}, syscall.SIGKILL
	if opt.Writable { // the image must be closed in order
		args, signal = nil, syscall.SIGTERM
	}
	if opt.Object != "" {
		args = append(args, "--object", opt.Object)
	}

	cmd := exec.CommandContext(ctx, "qemu-nbd", append(args, "--socket="+socket, "json:"+string(image))...)
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(signal) }, time.Minute
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: signal}
	runtime.LockOSThread() // the signal is sent when the starting thread ends
	defer runtime.UnlockOSThread()

	output, err := cmd.CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return errors.New("qemu-nbd is missing; install the package qemu-utils")
	}
	if output = bytes.Join(bytes.Fields(output), []byte(" ")); len(output) > 0 {
		return errors.New(string(output[max(0, len(output)-outputMax):]))
	}
	return err
}
