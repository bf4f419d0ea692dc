package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// transfer is the measured cost of copying an image to the standby site.
type transfer struct {
	took   time.Duration
	sent   int64           // bytes
	stored int64           // bytes written to files
	device int64           // bytes that reached the block device
	cpu    []time.Duration // of each process, until it is idle
	memory []string        // peak MiB of each process
	stolen float64         // steal time as a fraction of all CPUs, including setup and verification
}

// carrier is one method of copying an image. Its run function gets an empty directory.
type carrier struct {
	name  string
	cores int // 0: all
	run   func(ctx context.Context, dir, image string) (transfer, error)
}

func carriers(o options) []carrier {
	return []carrier{
		{byWeir, 0, firstSync{o, nil, false}.run},
		{"Weir, one core", 1, firstSync{o, nil, false}.run},
		{byAdoption, 0, firstSync{o, nil, true}.run},
		{"`dd` to the same disk", 0, diskAlone},
		{"`zstd -1 -T0`", 0, zstdAt("-1")},
		{byZstd, 0, zstdAt("-3")},
		{"`zstd -3`, one core", 1, zstdAt("-3")},
	}
}

func measureFirstSync(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	fmt.Println("content | by | MB/s | MB sent | MB to files | MB at the device | processor s, gateway + node | MiB at most | stolen")

	measured := map[syncCell][]transfer{}
	for _, kind := range imageKinds {
		selected := slices.DeleteFunc(carriers(o), func(c carrier) bool { return !(syncCell{kind.name, c.name}).selected(o.cells) })
		results, err := takeTurns(o.rounds, len(selected), func(i int) (transfer, error) { return selected[i].turn(ctx, o, kind, dir) })
		if err != nil {
			return "", err
		}
		for i, c := range selected {
			measured[syncCell{kind.name, c.name}] = results[i]
		}
	}

	table = fmt.Sprintf("`go run ./tests/bench -image-mib %d -rounds %d -writes %s -cell %q first-sync`, %s\n\n%s",
		o.imageMiB, o.rounds, o.writes, o.cells, machine(), ratioTable(measured, o.imageMiB<<20))
	fmt.Print(table)
	return table, nil
}

// turn copies an image once, and prints the figures.
func (c carrier) turn(ctx context.Context, o options, kind imageKind, dir string) (transfer, error) {
	image, err := kind.in(ctx, o, dir)
	if err != nil {
		return transfer{}, err
	}
	if _, err := harness.Run(ctx, "cksum", image); err != nil { // every carrier finds the image in the page cache
		return transfer{}, err
	}

	t, err := c.measure(ctx, filepath.Join(dir, "run"), image)
	if err != nil {
		return t, fmt.Errorf("%s, %s: %w", kind.name, c.name, err)
	}

	var cpu []string
	for _, used := range t.cpu {
		cpu = append(cpu, fmt.Sprintf("%.1f", used.Seconds()))
	}

	fmt.Println(strings.Join([]string{kind.name, c.name, fmt.Sprintf("%.0f", float64(o.imageMiB<<20)/1e6/t.took.Seconds()),
		megabytes(t.sent), megabytes(t.stored), megabytes(t.device), strings.Join(cpu, " + "), strings.Join(t.memory, " + "), fmt.Sprintf("%.0f %%", 100*t.stolen)}, " | "))
	return t, nil
}

// megabytes formats n bytes as MB, or returns "" if n is 0.
func megabytes(n int64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("%.0f", float64(n)/1e6)
}

// measure runs c on its cores, which processes inherit from the thread that starts them.
func (c carrier) measure(ctx context.Context, dir, image string) (t transfer, err error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	var all, some unix.CPUSet
	if err := errors.Join(unix.SchedGetaffinity(0, &all), os.Mkdir(dir, 0o700)); err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, unix.SchedSetaffinity(0, &all), os.RemoveAll(dir)) }()

	for i := 0; some != all && (c.cores == 0 || some.Count() < c.cores); i++ {
		if all.IsSet(i) {
			some.Set(i)
		}
	}

	if err := unix.SchedSetaffinity(0, &some); err != nil {
		return t, err
	}

	before, err := readLoad()
	if err != nil {
		return t, err
	}

	t, err = c.run(ctx, dir, image)
	after, loadErr := readLoad()
	t.stolen = after.stolenSince(before)
	return t, errors.Join(err, loadErr)
}

// firstSync copies an image through a gateway and a node to a standby disk, and verifies the disk.
type firstSync struct {
	options
	flags []string // additional gateway flags
	adopt bool     // adopt the image in place instead of writing it over NBD
}

func (f firstSync) run(ctx context.Context, dir, image string) (t transfer, err error) {
	certs, disk := filepath.Join(dir, "certs"), filepath.Join(dir, "standby.raw")
	if _, err := harness.Run(ctx, f.binary, "cluster", "init", "--out", certs, "--nodes", "node", "--gateways", "gateway"); err != nil {
		return t, err
	}

	addr, err := testenv.ReserveAddress()
	if err != nil {
		return t, err
	}

	start := func(name string, args ...string) (*harness.Daemon, error) {
		return harness.Spec{
			Binary: f.binary,
			Data:   filepath.Join(dir, name),
			Log:    filepath.Join(dir, name+".log"),
			Args:   append(args, "--certs", filepath.Join(certs, name), "--admin", "127.0.0.1:0"),
		}.Start(ctx)
	}

	node, err := start("node", "provider", "--listen", addr, "--bootstrap")
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, node.Kill()) }()

	gateway, err := start("gateway", append([]string{"gateway", "--providers", addr, "--nbd", "127.0.0.1:0", "--iscsi", "off", "--writes", f.writes, "--volume", "first:1M"}, f.flags...)...)
	if err != nil {
		return t, err
	}
	defer func() { err = errors.Join(err, gateway.Kill()) }()

	prepare, send := f.commands(gateway, image, disk)
	if err := runAll(ctx, prepare); err != nil {
		return t, err
	}

	before, err := deviceWritten(dir)
	if err != nil {
		return t, err
	}

	began := time.Now()
	if err := runAll(ctx, send); err != nil {
		return t, err
	}

	t.took = time.Since(began)
	if err := awaitIdle(ctx, f.idle, gateway.PID(), node.PID()); err != nil {
		return t, err
	}

	after, deviceErr := deviceWritten(dir)
	t.device = after - before
	status, err := gateway.Client.Status(ctx)
	if err := errors.Join(err, deviceErr, t.note(gateway.PID()), t.note(node.PID())); err != nil {
		return t, err
	}

	t.sent = int64(status.Groups[0].Wire.SentBytes)
	_, err = harness.Run(ctx, "cmp", image, disk)
	return t, err
}

// commands returns the commands that prepare the transfer, and those from the first write, or from
// the adoption, until the standby disk is complete.
func (f firstSync) commands(gateway *harness.Daemon, image, disk string) (before, timed [][]string) {
	weir := func(args ...string) []string {
		return append(append([]string{f.binary}, args...), "--data", gateway.Data)
	}
	follow, wait := weir("disk", "add", "v", "raw", disk), weir("wait", "v", "--timeout", "1h")
	before = [][]string{weir("volume", "create", "v", fmt.Sprint(f.imageMiB<<20)), wait, follow, wait}
	timed = [][]string{{"nbdcopy", "--connections=1", "--flush", image, uriOf(gateway)}, wait}
	if own := disk + ".source"; f.adopt {
		before = [][]string{{"cp", image, own}, {"sync", own}, weir("wait", "first")}
		timed = [][]string{weir("volume", "create", "v", "--adopt", own), follow, wait}
	}
	return before, timed
}

func runAll(ctx context.Context, commands [][]string) error {
	for _, c := range commands {
		if _, err := harness.Run(ctx, c...); err != nil {
			return err
		}
	}
	return nil
}

// note adds a process's CPU time, peak memory and written bytes to t.
func (t *transfer) note(pid int) error {
	cpu, err := (&process{pid: pid}).cpu()
	kib, peakErr := procNumber(pid, "status", "VmHWM:")
	written, ioErr := procNumber(pid, "io", "\nwrite_bytes:")
	t.cpu, t.memory = append(t.cpu, cpu), append(t.memory, fmt.Sprint(kib>>10))
	t.stored += written
	return errors.Join(err, peakErr, ioErr)
}

// procNumber returns the number that follows label in /proc/PID/file.
func procNumber(pid int, file, label string) (n int64, err error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
	if err == nil {
		_, after, _ := strings.Cut(string(b), label)
		_, err = fmt.Sscan(after, &n)
	}
	return n, err
}

// Write counts the bytes as sent and discards them.
func (t *transfer) Write(p []byte) (int, error) {
	t.sent += int64(len(p))
	return len(p), nil
}

// zstdAt returns a baseline that only compresses the image. Nothing is sent, decompressed or
// stored.
func zstdAt(level string) func(context.Context, string, string) (transfer, error) {
	return func(ctx context.Context, _, image string) (t transfer, err error) {
		cmd, began := exec.CommandContext(ctx, "zstd", level, "-T0", "--stdout", image), time.Now()
		cmd.Stdout = &t
		if err := cmd.Run(); err != nil {
			return t, err
		}
		t.took, t.cpu = time.Since(began), []time.Duration{cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
		return t, nil
	}
}

// diskAlone is a baseline that writes the image once with direct I/O.
func diskAlone(ctx context.Context, dir, image string) (t transfer, err error) {
	var st unix.Stat_t
	copied, began := filepath.Join(dir, "copy.raw"), time.Now()
	if _, err := harness.Run(ctx, "dd", "if="+image, "of="+copied, "bs=4M", "oflag=direct", "conv=fsync,sparse"); err != nil {
		return t, err
	}
	t.took, err = time.Since(began), unix.Stat(copied, &st)
	t.stored = st.Blocks * 512
	return t, err
}
