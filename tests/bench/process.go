package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// process is a server under measurement whose processor time is read.
type process struct {
	name string
	addr string // host:port
	uri  string // of its NBD export
	pid  int
	stop func() error

	daemon *harness.Daemon                 // nil for a peer
	settle func(ctx context.Context) error // waits for the background work of all requests so far; nil if the server has none
}

// startProcess starts a server that listens on addr.
func startProcess(ctx context.Context, name, addr string, argv ...string) (*process, error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	p := &process{
		name: name,
		addr: addr,
		pid:  cmd.Process.Pid,
		stop: func() error {
			err := cmd.Process.Kill()
			_ = cmd.Wait() // reports the kill
			return err
		},
	}

	if err := harness.WaitListening(ctx, addr); err != nil {
		return nil, errors.Join(err, p.stop())
	}
	return p, nil
}

// tick is the unit of CPU time in /proc (proc(5); USER_HZ is 100 on every architecture that Go
// supports).
const tick = 10 * time.Millisecond

// cpu returns the processor time that the process has used.
func (p *process) cpu() (time.Duration, error) {
	own, _, err := processorTime(p.pid)
	return own, err
}

// processorTime returns the user and system time of a process, and that of its children that have
// ended (proc(5): fields 14 to 17 of stat).
func processorTime(pid int) (own, children time.Duration, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, err
	}

	_, rest, _ := strings.Cut(string(stat), ") ")
	fields := strings.Fields(rest)
	if len(fields) < 15 {
		return 0, 0, fmt.Errorf("/proc/%d/stat is %q", pid, stat)
	}

	var times [4]time.Duration
	for i, field := range fields[11:15] {
		ticks, err := strconv.ParseInt(field, 10, 64)
		if err != nil {
			return 0, 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
		}
		times[i] = time.Duration(ticks) * tick
	}

	return times[0] + times[1], times[2] + times[3], nil
}

// figure is one server's result for one cell in one round.
type figure struct {
	rate     float64 // requests per second
	hostRate float64 // the same without the time after the last reply; set by process.turn
	cpu      float64 // server CPU time per request, in microseconds
}

func (f figure) getRate() float64     { return f.rate }
func (f figure) getHostRate() float64 { return f.hostRate }
func (f figure) getCPU() float64      { return f.cpu }

// watch calls load, which returns its number of requests and their duration, and measures the CPU
// time that p uses meanwhile.
func (p *process) watch(load func() (requests float64, took time.Duration, err error)) (figure, error) {
	before, err := p.cpu()
	if err != nil {
		return figure{}, err
	}

	n, took, err := load()
	if err != nil {
		return figure{}, err
	}

	after, err := p.cpu()
	if err != nil || n == 0 {
		return figure{}, errors.Join(err, errNothingDone(n))
	}
	return figure{rate: n / took.Seconds(), cpu: float64((after - before).Microseconds()) / n}, nil
}

func errNothingDone(n float64) error {
	if n == 0 {
		return errors.New("no request was answered")
	}
	return nil
}

// buildTool builds pkg into dir. folder is the directory of its module, relative to the
// repository's root.
func buildTool(ctx context.Context, dir, folder, pkg string) (string, error) {
	root, err := harness.Root()
	if err != nil {
		return "", err
	}
	out := filepath.Join(dir, filepath.Base(pkg)+"-bench")
	cmd := exec.CommandContext(ctx, "go", "build", "-o", out, pkg)
	cmd.Dir = filepath.Join(root, folder)
	if text, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", pkg, err, text)
	}
	return out, nil
}

// freePort returns an address on loopback, and its port.
func freePort() (addr, port string, err error) {
	if addr, err = testenv.ReserveAddress(); err != nil {
		return "", "", err
	}
	_, port, _ = strings.Cut(addr, ":")
	return addr, port, nil
}
