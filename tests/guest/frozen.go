package guest

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

//go:embed orders.sh
var ordersScript string

const ordersBytes = 4096 // size of the disk that passes shell commands to the guest

// Frozen is a memory snapshot of a booted guest. Booting takes most of a guest's run time, so tests
// resume copies of the snapshot instead.
type Frozen struct {
	image  *Image
	dir    string
	config Config
}

// Thawed is a running copy of a Frozen.
type Thawed struct {
	cmd    *exec.Cmd
	output string // path
	errors bytes.Buffer
	joined chan struct{}
}

// Freeze boots image with c, waits until the script calls await_orders, and saves the guest's state
// in dir. The guest's first disk carries the orders (see Thaw). Disks added by c.Args follow it,
// and the guest must not read them before the snapshot.
func (image *Image) Freeze(ctx context.Context, dir string, c Config) (*Frozen, error) {
	f := &Frozen{image: image, dir: dir, config: c}
	f.config.Script = ordersScript + c.Script
	if err := image.withScript(f.path("initrd"), f.config); err != nil {
		return nil, err
	}

	monitor := f.path("monitor")
	t, err := f.start(ctx, "", nil, "-monitor", "unix:"+monitor+",server=on,wait=off")
	if err != nil {
		return nil, err
	}
	defer t.Cut()

	if err := t.Says(ctx, "frozen\n"); err != nil {
		return nil, err
	}

	conn, err := net.Dial("unix", monitor)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()

	if end, ok := ctx.Deadline(); ok {
		_ = conn.SetDeadline(end)
	}

	said, err := commands(conn, fmt.Sprintf("migrate \"exec:cat >%s\"", f.path("memory")), "info migrate")
	if err != nil || !strings.Contains(said, "Migration status: completed") {
		return nil, fmt.Errorf("keeping the guest: %v: %s", err, said)
	}
	return f, nil
}

func (f *Frozen) path(name string) string { return filepath.Join(f.dir, name) }

// commands sends commands to QEMU's monitor and returns the response to the last one.
func commands(conn io.ReadWriter, list ...string) (said string, err error) {
	const prompt = "(qemu) "
	for i := range len(list) + 1 {
		var b []byte
		for !bytes.HasSuffix(b, []byte(prompt)) {
			var one [1]byte
			if _, err := conn.Read(one[:]); err != nil {
				return string(b), err
			}
			b = append(b, one[0])
		}

		if said = string(b); i < len(list) {
			if _, err := io.WriteString(conn, list[i]+"\n"); err != nil {
				return said, err
			}
		}
	}

	return said, nil
}

// Thaw resumes a copy of the guest. Its await_orders runs orders, a short shell script, and then
// returns. forward replaces Config.Forward.
func (f *Frozen) Thaw(ctx context.Context, orders string, forward map[int]int) (*Thawed, error) {
	return f.start(ctx, "# go\n"+orders+"\n", forward, "-incoming", "exec:cat "+f.path("memory"))
}

func (f *Frozen) start(ctx context.Context, orders string, forward map[int]int, args ...string) (*Thawed, error) {
	if len(orders) > ordersBytes {
		return nil, fmt.Errorf("orders of %d bytes, at most %d", len(orders), ordersBytes)
	}

	err := os.WriteFile(f.path("orders"), append([]byte(orders), make([]byte, ordersBytes-len(orders))...), 0o600)
	if err == nil {
		err = os.WriteFile(f.path("output"), nil, 0o600) // clear the output of the previous copy
	}
	if err != nil {
		return nil, err
	}

	c := f.config
	c.Forward = forward
	c.Args = append([]string{"-drive", "if=virtio,format=raw,file=" + f.path("orders")}, c.Args...)
	t := &Thawed{output: f.path("output"), joined: make(chan struct{})}
	t.cmd = exec.CommandContext(ctx, "qemu-system-x86_64", append(f.image.machine(c, f.path("initrd"), f.path("console"), t.output), args...)...)
	t.cmd.Stderr = &t.errors

	if err := t.cmd.Start(); err != nil {
		return nil, err
	}

	go func() {
		defer close(t.joined)
		_ = t.cmd.Wait()
	}()

	return t, nil
}

// Says waits until the guest has printed text.
func (t *Thawed) Says(ctx context.Context, text string) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()

	for {
		out := t.Output()
		switch {
		case strings.Contains(out, text):
			return nil
		case strings.Contains(out, "\nguest exit "):
			return fmt.Errorf("the script has ended, without %q: %s", text, tail(out))
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("waiting for %q: %w: %s", text, ctx.Err(), tail(out))
		case <-t.joined:
			return errors.Join(fmt.Errorf("the guest has ended, without %q: %s", text, tail(t.Output())), errors.New(t.errors.String()))
		case <-tick.C:
		}
	}
}

// Output returns everything that the script has printed so far.
func (t *Thawed) Output() string {
	b, _ := os.ReadFile(t.output)
	return strings.ReplaceAll(string(b), "\r", "")
}

// Cut simulates a power failure by killing QEMU. Data that the guest has not sent to its disks is
// lost.
func (t *Thawed) Cut() {
	_ = t.cmd.Process.Kill()
	<-t.joined
}
