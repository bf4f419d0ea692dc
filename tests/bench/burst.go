package main

import (
	"context"
	"fmt"
	"strings"
)

// The two fio jobs of the job "burst". The second one stays within the data of the first, so that
// nbdkit allocates no blocks.
var (
	burstCell      = cell{"burst", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--size=512m", "--end_fsync=1"}}
	afterBurstCell = cell{"after the burst", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--fsync=1", "--size=512m"}}
)

// measureBurst measures synced writes of 4 KiB directly after a burst of large cached writes and a
// flush. Each run has a new server, so that Weir's log has to grow during the burst, as it does
// after an idle time. The subject is the background work of the burst, which runs during the
// measured writes.
func measureBurst(ctx context.Context, o options) (string, error) {
	starters := []starter{peer("nbdkit file"), weirAlone("cached"), weirReplicating("cached")}
	names := make([]string, len(starters))
	rates, err := takeTurns(o.rounds, len(starters), func(i int) (rate float64, err error) {
		err = withServer(ctx, o, starters[i], func(p *process) error {
			names[i] = p.name
			if _, err := runFio(ctx, p.uri, burstCell, 0); err != nil {
				return err
			}
			r, err := runFio(ctx, p.uri, afterBurstCell, o.seconds)
			rate = r.Write.IOPS
			return err
		})
		return rate, err
	})
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d burst`, %s\n\n", o.seconds, o.rounds, machine())
	head(&b, "after a burst", "synced writes a second", "÷ "+names[0])
	row(&b, []string{names[0], spread("%.0f", rates[0]), noFigure})

	for i := 1; i < len(names); i++ {
		row(&b, []string{names[i], spread("%.0f", rates[i]), ratio(rates[i], rates[0], itself)})
	}

	fmt.Print(b.String())
	return b.String(), nil
}
