package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// speedCase is a row of the job "link-speed".
type speedCase struct {
	content speedContent
	mbit    int   // rate of the link in each direction
	mib     int64 // size of the load
}

// speedCases are sized so that the peer needs at least ten seconds, and three rounds of all cases
// take about half an hour. Weir measures the link with its first epoch, so a copy of programs has
// several epochs, and the short copy has only one.
var speedCases = []speedCase{
	{databaseContent, 10, 100},
	{databaseContent, 100, 400},
	{databaseContent, 1000, 800},
	{programsContent, 10, 256},
	{programsContent, 100, 640},
	{programsContent, 1000, 2048},
	{shortCopyContent, 10, 64},
	{randomContent, 10, 16},
	{randomContent, 100, 160},
	{randomContent, 1000, 2048},
}

func (c speedCase) link() string { return fmt.Sprint(c.mbit, " Mbit/s") }
func (c speedCase) name() string { return c.content.name + ", " + c.link() }

// The columns of the job "link-speed" that its chart uses.
const (
	writtenColumn     = "written, MB"
	weirSecondsColumn = "Weir, s"
	peerSecondsColumn = "peer, s"
	speedRatioColumn  = "Weir's rate ÷ the peer's"
)

// linkSpeedJob measures the time from the first write until the other site has all writes on stable
// storage. The peer is the faster of QEMU's mirror with and without zstd. Each turn has new servers
// with stable writes, and fails unless the copy at the other site is right.
func linkSpeedJob() databaseJob {
	job := databaseJob{
		name:   "link-speed",
		method: func(o options) string { return fmt.Sprintf("`go run ./tests/bench -rounds %d link-speed`", o.rounds) },
		columns: []string{"case", writtenColumn, weirSecondsColumn, peerSecondsColumn, "peer", speedRatioColumn,
			"Weir's link, MB", "peer's link, MB"},
	}

	for _, c := range speedCases {
		job.rows = append(job.rows, databaseRow{name: c.name(), measure: c.measure})
	}
	return job
}

// speedTurn is the result of one contender in one round.
type speedTurn struct {
	contender string
	seconds   float64
	link      float64 // bytes in both directions, with the packets' headers
}

func (t speedTurn) getSeconds() float64 { return t.seconds }
func (t speedTurn) linkMB() float64     { return t.link / 1e6 }

func (c speedCase) measure(ctx context.Context, o options) (figures []string, err error) {
	o.export = databaseVolumeBytes
	o.writes = "stable"
	o.imageMiB = c.mib

	err = c.content.with(ctx, o, func(load recordedLoad) error {
		weir, peer, err := raceMirrors(o.rounds, func(who contender, limit time.Duration) (speedTurn, error) {
			return c.turn(ctx, o, load, who, limit)
		})
		if err != nil {
			return err
		}

		figures = speedFigures(load.bytes(), weir, peer)
		return nil
	})
	return figures, err
}

// slowerMirrorRatioMax limits the slower mirror's time in the first round, as a ratio to the faster
// mirror's time. Above it, the later rounds leave the slower mirror out.
const slowerMirrorRatioMax = 1.25

// turnFunc runs the turn of a contender. A turn that exceeds limit fails with errTooSlow.
type turnFunc func(who contender, limit time.Duration) (speedTurn, error)

var errTooSlow = errors.New("the turn has exceeded its time limit")

// raceMirrors lets Weir and both mirrors take turns. For each round, it returns Weir's turn and the
// turn of the faster mirror.
func raceMirrors(rounds int, turn turnFunc) (weir, peer []speedTurn, err error) {
	contenders := []contender{compressingMirror, weirContender, plainMirror} // Weir is next to both
	const compressing, ours, plain = 0, 1, 2

	var first []speedTurn
	leftOut := speedTurn{seconds: math.Inf(1)}

	// The plain mirror could take minutes on a slow link, so it is stopped once it has lost.
	firstTurn := func(i int) (speedTurn, error) {
		if i != plain {
			return turn(contenders[i], settleMax)
		}

		seconds := slowerMirrorRatioMax * first[compressing].seconds
		t, err := turn(plainMirror, time.Duration(seconds*float64(time.Second)))
		if errors.Is(err, errTooSlow) {
			return leftOut, nil
		}
		return t, err
	}

	turns, err := takeTurns(rounds, len(contenders), func(i int) (speedTurn, error) {
		if len(first) < len(contenders) {
			t, err := firstTurn(i)
			first = append(first, t)
			return t, err
		}

		best := min(first[compressing].seconds, first[plain].seconds)
		if i != ours && first[i].seconds > slowerMirrorRatioMax*best {
			return leftOut, nil
		}
		return turn(contenders[i], settleMax)
	})
	if err != nil {
		return nil, nil, err
	}

	for round, faster := range turns[compressing] {
		if other := turns[plain][round]; other.seconds < faster.seconds {
			faster = other
		}
		peer = append(peer, faster)
	}
	return turns[ours], peer, nil
}

// speedFigures returns the cells of a row that follow its name.
func speedFigures(written float64, weir, peer []speedTurn) []string {
	name := peer[0].contender
	if slices.ContainsFunc(peer, func(t speedTurn) bool { return t.contender != name }) {
		name = "both, by round"
	}

	return []string{
		fmt.Sprintf("%.0f", written/1e6),
		fmt.Sprintf("%.1f", median(each(weir, speedTurn.getSeconds))),
		fmt.Sprintf("%.1f", median(each(peer, speedTurn.getSeconds))),
		name,
		ratio(peer, weir, speedTurn.getSeconds),
		fmt.Sprintf("%.0f", median(each(weir, speedTurn.linkMB))),
		fmt.Sprintf("%.0f", median(each(peer, speedTurn.linkMB))),
	}
}

// turn sends the load through new servers. The link is limited only for the load, and not for the
// content that precedes it.
func (c speedCase) turn(ctx context.Context, o options, load recordedLoad, who contender,
	limit time.Duration,
) (t speedTurn, err error) {
	err = who.run(ctx, o, func(r replicator) error {
		if err := load.prepare(ctx, r); err != nil {
			return err
		}
		unix.Sync() // so that the disk has no work left from the preparation, or from the previous turn

		err := withSlowLink(ctx, o, 1000*c.mbit, func(ctx context.Context) (err error) {
			t, err = timeDelivery(ctx, o, load, r, limit)
			return err
		})
		if err != nil {
			return err
		}
		return load.compare(ctx, r)
	})
	if err != nil {
		return t, err
	}

	t.contender = who.name
	fmt.Fprintf(os.Stderr, "%s: %s: %.2f s, %.1f MB on the link\n", c.name(), who.name, t.seconds, t.linkMB())
	return t, nil
}

func timeDelivery(ctx context.Context, o options, load recordedLoad, r replicator, limit time.Duration) (speedTurn, error) {
	before, err := bytesOnLink(ctx, o.network)
	if err != nil {
		return speedTurn{}, err
	}

	limited, cancel := context.WithTimeoutCause(ctx, limit, errTooSlow)
	defer cancel()

	began := time.Now()
	err = r.deliver(limited, func() error {
		_, err := load.replayTo(limited, r.uri)
		return err
	})
	if err != nil {
		return speedTurn{}, errors.Join(err, context.Cause(limited))
	}
	took := time.Since(began)

	after, err := bytesOnLink(ctx, o.network)
	return speedTurn{seconds: took.Seconds(), link: float64(after - before)}, err
}
