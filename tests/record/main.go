package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/weirstor/weir/appliance/lab/recording"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/tests/harness"
)

const steps = 20

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "record:", err)
		os.Exit(1)
	}
}

func script(ctx context.Context, args ...string) (string, error) {
	root, err := harness.Root()
	if err != nil {
		return "", err
	}
	return harness.Run(ctx, append([]string{"bash", filepath.Join(root, "tests", "record", "workloads.sh")}, args...)...)
}

func run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errors.New("name the directory for the recordings")
	}

	list, err := script(ctx, "list")
	if err != nil {
		return err
	}

	for name := range strings.FieldsSeq(list) {
		for _, fs := range []string{"ext4", "xfs"} {
			path := filepath.Join(args[0], name+"-"+fs+".writes")
			if _, err := os.Stat(path); err == nil {
				continue
			}

			epochs, err := record(ctx, filepath.Base(name), fs)
			if err != nil {
				return fmt.Errorf("%s on %s: %w", name, fs, err)
			}

			b := recording.Encode(epochs)
			if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, b, 0o644)); err != nil {
				return err
			}

			fmt.Printf("%s: %d MiB\n", path, len(b)>>20)
		}
	}

	return nil
}

// record runs one workload on a new file system.
func record(ctx context.Context, workload, fs string) (epochs []recording.Epoch, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}

	device := &recorder{Device: memory.New(recording.VolumeBytes, 512)}
	server := nbd.NewServer(device, nbd.Options{})
	defer server.Close()

	go func() { _ = server.Serve(l) }() // ends with Close
	m, err := harness.Attach(ctx, "nbd://"+l.Addr().String()+"/v")
	if err != nil {
		return nil, err
	}
	defer func() {
		_, stopErr := script(context.WithoutCancel(ctx), "stop", m.Dir)
		err = errors.Join(err, stopErr, m.Close())
	}()

	if _, err := script(ctx, "format", m.Dir, fs, m.Device()); err != nil {
		return nil, err
	}

	epochs = append(epochs, device.seal())
	for step := range steps + 1 {
		if _, err := script(ctx, "run", m.Dir, workload, fmt.Sprint(step)); err != nil {
			return nil, err
		}
		epochs = append(epochs, device.seal())
	}

	return epochs, nil
}
