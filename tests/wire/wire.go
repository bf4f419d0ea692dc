package wire

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

// Incompressible is the step that writes random data. Totals that are compared with other
// compressors omit it.
const Incompressible = "13-random"

// IsUpdate reports whether a step of the night workload updates a package. The name of such a step
// has the form update-PACKAGE:OLD>NEW.
func IsUpdate(step string) bool { return strings.HasPrefix(step, "update-") }

// Workload is the script and the file system that it works on.
type Workload struct {
	Script string // path of the script
	Dir    string // mount point

	port int // PostgreSQL's port
}

// New returns the steps.sh workload from the source tree at root, for the file system mounted at
// dir. Each workload gets its own database port, so that several can run concurrently.
func New(root, dir string) (*Workload, error) { return open(root, dir, "steps.sh") }

// Night is New for the night workload.
func Night(root, dir string) (*Workload, error) { return open(root, dir, "night.sh") }

// Steady is like New for rounds of updates to two databases.
func Steady(root, dir string) (*Workload, error) { return open(root, dir, "steady.sh") }

// NewFiles is like New for downloads, installations and imports, whose content is new to the
// volume.
func NewFiles(root, dir string) (*Workload, error) { return open(root, dir, "newfiles.sh") }

func open(root, dir, name string) (*Workload, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	port := l.Addr().(*net.TCPAddr).Port
	script := filepath.Join(root, "tests", "wire", name)
	return &Workload{Script: script, Dir: dir, port: port}, l.Close()
}

// Steps returns the names of the steps, in order.
func (w *Workload) Steps(ctx context.Context) ([]string, error) {
	out, err := exec.CommandContext(ctx, w.Script, "list").Output()
	return strings.Fields(string(out)), err
}

// Prepare fills the file system and starts a database on it, which runs until Stop.
func (w *Workload) Prepare(ctx context.Context) error { return w.call(ctx, "prepare", w.Dir) }

// Run does one step and syncs.
func (w *Workload) Run(ctx context.Context, step string) error {
	return w.call(ctx, "run", step, w.Dir)
}

// Stop stops the database, so that the file system can be unmounted.
func (w *Workload) Stop(ctx context.Context) error { return w.call(ctx, "stop", w.Dir) }

func (w *Workload) call(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, w.Script, args...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("WIRE_PG_PORT=%d", w.port))
	cmd.WaitDelay = 10 * time.Second // do not wait for the database to close the inherited output
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w\n%s", filepath.Base(w.Script), strings.Join(args, " "), err, out)
	}
	return nil
}
