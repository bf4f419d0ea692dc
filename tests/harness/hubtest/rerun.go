package hubtest

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstor/weir/tests/harness"
)

// Rerun runs the calling test again in the hub of a new network of machines, and forwards its
// output. There, harness.InHub returns the network, and harness.Build returns weirBinary.
func Rerun(t *testing.T, ctx context.Context, weirBinary string, machines ...string) {
	t.Helper()
	net, err := harness.NewNetwork(ctx, machines...)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		if err := net.Close(); err != nil {
			t.Error(err)
		}
	})

	args := []string{"netns", "exec", net.Hub(), os.Args[0], "-test.run=^" + t.Name() + "$", "-test.v"}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") || f.Name == "test.timeout" || f.Name == "test.short" {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})

	cmd := exec.CommandContext(ctx, "ip", args...)
	cmd.Env = append(os.Environ(), harness.HubVariable+"="+net.Prefix(), "WEIR_BINARY="+weirBinary)
	cmd.Env = append(cmd.Env, ownCache(t, ctx)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}

	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}

	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 16<<20)

	var said []string
	for lines.Scan() {
		t.Log(lines.Text())
		if message.MatchString(lines.Text()) {
			said = append(said, fmt.Sprintf("%.300s", lines.Text()))
		}
	}

	if err := errors.Join(lines.Err(), cmd.Wait()); err != nil {
		t.Fatalf("%v; it said last:\n%s", err, strings.Join(said[max(0, len(said)-12):], "\n"))
	}
}

// ownCache returns the variables that give the network its own cache directory, but keep Go's build
// cache. Commands find a daemon's token through a file there that is named after its address, and a
// daemon in another network can have the same address.
func ownCache(t *testing.T, ctx context.Context) []string {
	t.Helper()
	builds, err := harness.Run(ctx, "go", "env", "GOCACHE")
	if err != nil {
		t.Fatal(err)
	}
	return []string{"XDG_CACHE_HOME=" + t.TempDir(), "GOCACHE=" + strings.TrimSpace(builds)}
}

// message matches a test's log messages, except the headings of log dumps, which would bury the
// reason for a failure.
var message = regexp.MustCompile(`^ +\w+_test\.go:\d+: .*[^:]$`)
