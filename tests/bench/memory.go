package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// measureMemory measures the peak memory of a gateway and a node at their minimum memory settings.
// It writes at full speed and waits until everything is committed.
func measureMemory(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d memory`, %s\n\n", o.seconds, machine())
	row(&b, []string{"most resident, MiB", "gateway, `--memory 512M`", "node, `--memory 256M`"})
	b.WriteString("|---|---:|---:|\n")

	for _, c := range []cell{
		{"1 MiB writes, half compressible", []string{"--rw=write", "--bs=1m", "--iodepth=16", "--refill_buffers", "--buffer_compress_percentage=50"}},
		{"4 KiB random writes", []string{"--rw=randwrite", "--bs=4k", "--iodepth=32", "--refill_buffers"}},
	} {
		flags := []string{"--memory", "512M", "--writes", "cached", "--volume", fmt.Sprint("v:", exportBytes)}
		err := withTwoSites(ctx, o, []string{"--memory", "256M"}, flags, func(s *twoSites) error {
			if _, err := runFio(ctx, uriOf(s.gateway), c, o.seconds); err != nil {
				return err
			}
			_, err := s.gateway.Client.Wait(ctx, "v", time.Hour, nil)
			gateway, gatewayErr := statusMiB(s.gateway, "VmHWM:")
			node, nodeErr := statusMiB(s.node, "VmHWM:")
			row(&b, []string{c.name, gateway, node})
			return errors.Join(err, gatewayErr, nodeErr)
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", c.name, err)
		}
	}

	fmt.Print(b.String())
	return b.String(), nil
}
