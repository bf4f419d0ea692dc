package systemd

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"
)

func TestWatchdog(t *testing.T) {
	for _, x := range []struct {
		usec, pid string
		want      time.Duration
	}{{"", "", 0}, {"x", "", 0}, {"-5", "", 0}, {"2000000", "", time.Second}, {"2000000", "1", 0}, {"2000000", strconv.Itoa(os.Getpid()), time.Second}} {
		t.Setenv("WATCHDOG_USEC", x.usec)
		t.Setenv("WATCHDOG_PID", x.pid)
		if got := WatchdogInterval(); got != x.want {
			t.Errorf("%q for process %q: %v, want %v", x.usec, x.pid, got, x.want)
		}
	}

	manager, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(t.TempDir(), "notify"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer manager.Close()

	t.Setenv("NOTIFY_SOCKET", manager.LocalAddr().String())
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		Watch(ctx, time.Millisecond, func(err error) { t.Error(err) })
	}()

	for range 3 {
		b := make([]byte, 64)
		if n, err := manager.Read(b); err != nil || string(b[:n]) != "WATCHDOG=1" {
			t.Errorf("told %q, %v", b[:n], err)
		}
	}

	cancel()
	<-ended
}
