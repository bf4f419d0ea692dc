package qemunbd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

// qemu-nbd would wait for its first client forever, and keep the image locked.
func TestServerEndsWithItsParent(t *testing.T) {
	testenv.Need(t, "qemu-nbd")

	const asParent = "QEMUNBD_TEST_PARENT"
	if os.Getenv(asParent) != "" {
		_, err := Start(t.Context(), Options{
			Image: map[string]any{"driver": "null-co"},
			Connect: func(_ context.Context, p client.Place) error {
				_, err := os.Stat(p.Address)
				if err == nil {
					fmt.Println(p.Address)
				}
				return err
			},
		})
		if err != nil {
			t.Fatal(err)
		}

		_, _ = io.Copy(io.Discard, os.Stdin) // until it is killed
		return
	}

	parent := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	parent.Env = append(os.Environ(), asParent+"=1", "TMPDIR="+t.TempDir())
	_, _ = parent.StdinPipe()
	output, _ := parent.StdoutPipe()

	if err := parent.Start(); err != nil {
		t.Fatal(err)
	}

	socket, err := bufio.NewReader(output).ReadString('\n')
	listening := func() bool { // a connection would make the server exit
		table, _ := os.ReadFile("/proc/net/unix")
		return strings.Contains(string(table), socket)
	}

	if err != nil || !listening() {
		t.Fatalf("no server at %q: %v", socket, err)
	}

	_ = parent.Process.Kill()
	_ = parent.Wait()

	for deadline := time.Now().Add(30 * time.Second); listening(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("qemu-nbd has outlived its parent")
		}
	}
}
