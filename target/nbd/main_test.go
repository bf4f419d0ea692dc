package nbd

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"syscall"
	"testing"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
)

// serveEnv holds an address at which the test binary serves a memory device until SIGTERM.
// Benchmarks use it to separate the server's CPU time from the client's.
const serveEnv = "WEIR_NBD_TEST_SERVE"

func TestMain(m *testing.M) {
	if addr := os.Getenv(serveEnv); addr != "" {
		if err := serveMemory(addr); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

func serveMemory(addr string) error {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}

	s := NewServer(shelf{"v": target.Device(memory.New(1<<30, 4096))}, Options{})
	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)

	go func() {
		<-stop
		_ = s.Close()
	}()

	if err := s.Serve(l); err != ErrServerClosed {
		return err
	}
	return s.Close()
}
