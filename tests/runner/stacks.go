package main

import (
	"bytes"
	"debug/buildinfo"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// dumpTime is how long the processes of a hung test get to print their stacks.
const dumpTime = 5 * time.Second

// process is a process ID.
type process int

func (p process) path(name string) string { return fmt.Sprintf("/proc/%d/%s", p, name) }

// stat returns fields of /proc/PID/stat. The state is empty if the process is gone.
func (p process) stat() (state string, parent process) {
	text, _ := os.ReadFile(p.path("stat"))
	_, _ = fmt.Sscan(string(text[bytes.LastIndexByte(text, ')')+1:]), &state, &parent)
	return state, parent
}

// depth returns the number of the process's ancestors.
func (p process) depth() int {
	if _, parent := p.stat(); parent != 0 {
		return parent.depth() + 1
	}
	return 0
}

// hasVariable reports whether the process was started with an entry NAME=VALUE in its environment.
func (p process) hasVariable(entry string) bool {
	text, _ := os.ReadFile(p.path("environ"))
	return slices.Contains(strings.Split(string(text), "\x00"), entry)
}

func (p process) alive() bool {
	state, _ := p.stat()
	return state != "" && state != "Z"
}

// processesOf returns the process of a test, followed by the processes that have inherited its
// marker and by all their descendants. The marker finds servers that have detached from their
// parent, as PostgreSQL does.
func processesOf(test int, marker string) []process {
	entries, _ := os.ReadDir("/proc")
	found := []process{process(test)}
	for before := 0; before < len(found); {
		before = len(found)
		for _, entry := range entries {
			pid, err := strconv.Atoi(entry.Name())
			if err != nil || slices.Contains(found, process(pid)) {
				continue
			}
			if _, parent := process(pid).stat(); slices.Contains(found, parent) || process(pid).hasVariable(marker) {
				found = append(found, process(pid))
			}
		}
	}

	return found
}

func signalAll(processes []process, signal syscall.Signal) {
	for _, p := range processes {
		_ = syscall.Kill(int(p), signal) // The process may have exited.
	}
}

// dumpAndKill describes where each process is blocked, and then kills all of them. The first
// process is the test. Its goroutines, and those of processes that share its standard error, appear
// in the test's output instead of the result.
func dumpAndKill(processes []process) string {
	// Stop all processes first: the exit of one would change the state of those that wait for it.
	dumps := make([]*dump, len(processes))
	for i, p := range processes {
		dumps[i] = &dump{process: p, text: p.describe()}
	}

	signalAll(processes, syscall.SIGSTOP)
	defer signalAll(processes, syscall.SIGKILL)

	testOutput, _ := os.Stat(processes[0].path("fd/2"))
	for _, d := range dumps {
		d.attach(testOutput)
	}

	// Children come first, because the kernel kills some of them when their parent exits.
	slices.SortStableFunc(dumps, func(a, b *dump) int { return b.depth() - a.depth() })
	deadline := time.Now().Add(dumpTime)
	var all strings.Builder
	for _, d := range dumps {
		if d.process == processes[0] { // The test gets its own time, however slow the others were.
			deadline = time.Now().Add(dumpTime)
		}
		d.collect(deadline)
		all.WriteString(d.text)
	}

	return all.String()
}

// describe returns the command line, and the kernel functions in which the threads are blocked.
func (p process) describe() string {
	command, _ := os.ReadFile(p.path("cmdline"))
	text := fmt.Sprintf("\n=== process %d: %s\nthreads are in: ", p, bytes.ReplaceAll(command, []byte{0}, []byte{' '}))
	threads, _ := filepath.Glob(p.path("task/*/wchan"))
	var functions []string
	for _, thread := range threads {
		function, _ := os.ReadFile(thread)
		functions = append(functions, string(function))
	}
	slices.Sort(functions)
	return text + strings.Join(slices.Compact(functions), ", ") + "\n"
}

// dump collects the goroutine stacks that a Go program writes to its standard error when it
// receives SIGQUIT.
type dump struct {
	process
	text   string
	isGo   bool
	stderr *os.File // nil if there is nothing to read
}

// attach opens the file or pipe behind the standard error of a stopped Go program.
func (d *dump) attach(testOutput os.FileInfo) {
	if _, err := buildinfo.ReadFile(d.path("exe")); err != nil {
		return
	}

	d.isGo = true
	info, err := os.Stat(d.path("fd/2"))
	if err != nil || os.SameFile(info, testOutput) || info.Mode().Type()&^os.ModeNamedPipe != 0 {
		return
	}

	if d.stderr, err = os.OpenFile(d.path("fd/2"), os.O_RDONLY|syscall.O_NONBLOCK, 0); err == nil {
		const logTail = 6000 // The last lines of a daemon's log often explain its stacks.
		_, _ = d.stderr.Seek(max(0, info.Size()-logTail), io.SeekStart)
	}
}

// collect lets a Go program print its stacks and exit.
func (d *dump) collect(deadline time.Time) {
	if !d.isGo {
		return
	}

	signalAll([]process{d.process}, syscall.SIGQUIT)
	signalAll([]process{d.process}, syscall.SIGCONT)
	if d.stderr != nil {
		defer func() { _ = d.stderr.Close() }()
	}

	for running := true; running; {
		running = d.alive() && time.Now().Before(deadline)
		time.Sleep(10 * time.Millisecond)
		if d.stderr != nil {
			// A pipe must be read while the program writes. A regular file has no deadline, and
			// needs none.
			_ = d.stderr.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			more, _ := io.ReadAll(d.stderr)
			d.text += string(more)
		}
	}
}

var (
	// frameLocation matches the second line of a frame, and captures the file and line.
	frameLocation = regexp.MustCompile(`^\t(\S+\.(?:go|s):\d+)`)
	// dumpDetail matches the lines of a dump that help only with a fault in the Go runtime.
	dumpDetail = regexp.MustCompile(`^(r[a-z0-9]+|[cfg]s) +0x|^PC=|^$`)
)

// condenseStacks prints each frame on one line, and leaves out the frames and goroutines of the Go
// runtime.
func condenseStacks(lines []string) (out []string) {
	header := "" // of the current goroutine, until one of its frames is printed
	for i := 0; i < len(lines); i++ {
		var location []string
		if i+1 < len(lines) {
			location = frameLocation.FindStringSubmatch(lines[i+1])
		}

		switch line := strings.TrimSuffix(lines[i], "\n"); {
		case strings.HasPrefix(line, "goroutine "):
			header = lines[i]
		case location != nil:
			if !strings.HasPrefix(location[1], "runtime/") && !strings.HasPrefix(location[1], "internal/") {
				out, header = append(out, header+"  "+line+" at "+location[1]+"\n"), ""
			}
			i++
		case !dumpDetail.MatchString(line):
			out = append(out, lines[i])
		}
	}

	return out
}
