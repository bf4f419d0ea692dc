package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/target/shell"
	"github.com/weirstor/weir/tests/suite"
	"github.com/weirstor/weir/tests/testenv"
)

const logDir = "build/test/logs"

// job is one run of one top-level test.
type job struct {
	pkg       *suite.Package
	name      string
	short     bool
	race      bool
	heavy     bool // needs a processor of its own
	tier      suite.Tier
	seed      uint64
	flags     []string // passed to the test binary
	hangLimit time.Duration
	binary    string // set by build
	key       string // set by resume, if the run can be resumed
}

func (j *job) String() string { return j.pkg.Path + " " + j.name }

func (j *job) mode() string {
	if j.race {
		return "race"
	}
	return "plain"
}

func (j *job) logPath() string {
	return filepath.Join(logDir, fmt.Sprintf("%s.%s.%s.%d.log", strings.ReplaceAll(j.pkg.Path, "/", "."), j.name, j.mode(), j.seed))
}

// marker returns an environment entry that identifies the processes of this job on the machine.
func (j *job) marker() string {
	return fmt.Sprintf("WEIR_TEST_JOB=%d %s %s %d", os.Getpid(), j, j.mode(), j.seed)
}

// repeatCommand returns the shell command that runs this job alone.
func (j *job) repeatCommand() string {
	command := "go run ./tests/runner"
	switch j.tier {
	case suite.Extra:
		command += fmt.Sprintf(" -extra -race=%t", j.race)
	case suite.Full:
		command += fmt.Sprintf(" -full -race=%t", j.race)
	case suite.Soak:
		command += " -soak"
	}

	command += fmt.Sprintf(" -seed %d -run '^%s$' ./%s", j.seed, j.name, j.pkg.Path)
	if len(j.flags) > 0 {
		command += " --"
	}

	for _, f := range j.flags {
		command += " " + shell.Word(f)
	}

	return command
}

// result is the outcome of a job.
type result struct {
	*job
	err       error  // nil if the test passed or was skipped
	skips     []skip // of the test and its subtests
	wall, cpu time.Duration
}

type skip struct{ Test, Reason string }

// skipped reports whether the top-level test was skipped.
func (r result) skipped() bool {
	return r.err == nil && slices.ContainsFunc(r.skips, func(s skip) bool { return s.Test == r.name })
}

// run runs the test in a new session, and ends all processes that the test leaves behind.
func (j *job) run(ctx context.Context) result {
	r := result{job: j}
	start := time.Now()
	r.err = r.execute(ctx)
	r.wall = time.Since(start)
	return r
}

func (r *result) execute(ctx context.Context) error {
	log, err := os.Create(r.logPath())
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()

	cmd, err := r.command()
	if err != nil {
		return err
	}

	reader, writer := io.Pipe()
	cmd.Stdout = io.MultiWriter(log, writer)
	cmd.Stderr = cmd.Stdout

	if err := cmd.Start(); err != nil {
		return err
	}

	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Wait()
		_ = writer.Close()
	}()

	progress, scanned := make(chan struct{}, 1), make(chan output, 1)
	go func() { scanned <- scan(reader, progress) }()

	stacks, err := r.supervise(ctx, cmd.Process.Pid, progress, exited)
	out := <-scanned
	r.skips = out.skips
	r.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()

	if err == nil && !out.ended {
		err = errors.New("the process exited without a result for the test")
	}

	_, logErr := log.WriteString(stacks)
	return errors.Join(err, logErr)
}

// arguments returns the arguments that select the test and its length.
func (j *job) arguments() []string {
	args := []string{"-test.v", "-test.paniconexit0", "-test.run=^" + j.name + "$"}
	if j.short {
		args = append(args, "-test.short")
	}
	return append(args, j.flags...)
}

func (j *job) command() (*exec.Cmd, error) {
	binary, err := filepath.Abs(j.binary)
	if err != nil {
		return nil, err
	}

	// At this niceness, Weir does not lower its background threads further, so a test's workload
	// has no priority over them.
	cmd := exec.Command("nice", append([]string{"-n", "15", binary}, j.arguments()...)...)
	if j.key != "" {
		log, err := filepath.Abs(j.accessLogPath())
		if err != nil {
			return nil, err
		}
		cmd.Args = append(cmd.Args, "-test.testlogfile="+log)
	}

	cmd.Dir = j.pkg.Path
	cmd.Env = append(cmd.Environ(), j.marker(), fmt.Sprintf("%s=%d", testenv.SeedVariable, j.seed), fmt.Sprintf("RAPID_SEED=%d", j.seed))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Unshareflags: mountNamespaceFlag()}
	cmd.WaitDelay = time.Second // A process that outlives the test may hold its output open.
	return cmd, nil
}

// mountNamespaceFlag returns CLONE_NEWNS if this process may create mount namespaces, and otherwise
// 0.
//
// A test that creates a namespace, for example with `ip netns exec`, gets a copy of every mount
// that it sees. The copy keeps another test's file system mounted after that test has unmounted it.
// In a namespace of its own, a test sees no mounts of other tests, and its mounts disappear when it
// is killed.
var mountNamespaceFlag = sync.OnceValue(func() uintptr {
	probe := exec.Command("true")
	probe.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS}
	if probe.Run() != nil {
		return 0
	}
	return syscall.CLONE_NEWNS
})

// supervise returns when the test's process has exited. If the test hung, it also returns the
// stacks of its processes.
func (j *job) supervise(ctx context.Context, pid int, progress <-chan struct{}, exited <-chan error) (stacks string, err error) {
	defer func() { _ = syscall.Kill(-pid, syscall.SIGKILL) }() // Usually the process group is empty by then.
	timer := time.NewTimer(j.hangLimit)
	defer timer.Stop()

	for {
		select {
		case <-progress:
			timer.Reset(j.hangLimit)
		case err := <-exited:
			return "", err
		case <-timer.C:
			stacks = dumpAndKill(processesOf(pid, j.marker()))
			<-exited
			return stacks, fmt.Errorf("%w for %v", errHung, j.hangLimit)
		case <-ctx.Done():
			signalAll(processesOf(pid, j.marker()), syscall.SIGKILL)
			<-exited
			return "", ctx.Err()
		}
	}
}

var errHung = errors.New("hung: no progress")

// output is what scan finds in the output of a test binary.
type output struct {
	ended bool // the top-level test has printed its result
	skips []skip
}

var (
	currentLine = regexp.MustCompile(`^=== (?:RUN|NAME|CONT) +(\S+)`)
	messageLine = regexp.MustCompile(`^ +\S+\.go:\d+: (.*)`)
	resultLine  = regexp.MustCompile(`^( *)--- (PASS|FAIL|SKIP): (\S+)`)
)

// scan reads the output of -test.v to its end, and signals progress without blocking.
func scan(r io.Reader, progress chan<- struct{}) (out output) {
	current, lastMessage := "", map[string]string{}
	for lines := bufio.NewReader(r); ; {
		line, err := lines.ReadString('\n')
		if err != nil {
			return out
		}

		// These may stand in the middle of a line, because some tests relay the output of a child
		// process.
		if strings.Contains(line, "=== RUN ") || strings.Contains(line, ": "+testenv.ProgressMarker) {
			select {
			case progress <- struct{}{}:
			default:
			}
		}

		if m := currentLine.FindStringSubmatch(line); m != nil {
			current = m[1]
		} else if m := messageLine.FindStringSubmatch(line); m != nil {
			lastMessage[current] = m[1]
		} else if m := resultLine.FindStringSubmatch(line); m != nil {
			out.ended = out.ended || m[1] == ""
			if m[2] == "SKIP" {
				out.skips = append(out.skips, skip{m[3], lastMessage[m[3]]})
			}
		}
	}
}
