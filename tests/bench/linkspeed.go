package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// speedCase is a row of the job "link-speed".
type speedCase struct {
	content speedContent
	line    wanLine
	mib     int64 // size of the load
}

// speedCases are sized so that one round takes about a quarter of an hour. Random data fills
// each line that has a delay for 20 seconds. Weir measures the line with its first epoch, so a copy
// of programs has several epochs, and the short copy has only one.
var speedCases = []speedCase{
	{databaseContent, dslLine, 100},
	{databaseContent, mobileLine, 100},
	{databaseContent, vpnLine, 200},
	{databaseContent, longLine, 64},
	{databaseContent, lanLine, 100},
	{programsContent, dslLine, 256},
	{programsContent, mobileLine, 256},
	{programsContent, vpnLine, 640},
	{programsContent, longLine, 1024},
	{programsContent, lanLine, 1024},
	{overwriteContent, lanLine, 512},
	{shortCopyContent, dslLine, 64},
	{randomContent, dslLine, 48},
	{randomContent, mobileLine, 48},
	{randomContent, vpnLine, 240},
	{randomContent, longLine, 1200},
	{randomContent, lanLine, 1200},
}

func (c speedCase) name() string { return c.content.name + ", " + c.line.String() }

// The columns of the job "link-speed" that its chart and the README use.
const (
	writtenColumn          = "written, MB"
	weirSecondsColumn      = "Weir, s"
	installedSecondsColumn = "mirror as installed, s"
	tunedSecondsColumn     = "tuned mirror, s"
	installedRatioColumn   = "Weir's rate ÷ as installed"
	tunedRatioColumn       = "÷ tuned"
)

// linkSpeedJob measures the time from the first write until the other site has all writes on stable
// storage. The peers are QEMU's mirror as installed, and the same mirror tuned with BBR. Each turn
// has new servers with stable writes, and fails unless the copy at the other site is right.
func linkSpeedJob() databaseJob {
	job := databaseJob{
		name:   "link-speed",
		method: func(o options) string { return fmt.Sprintf("`go run ./tests/bench -rounds %d link-speed`", o.rounds) },
		columns: []string{"case", writtenColumn, weirSecondsColumn, installedSecondsColumn, tunedSecondsColumn,
			installedRatioColumn, tunedRatioColumn, "mirror", "Weir's link, MB", "tuned mirror's link, MB"},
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
	lateRate  float64 // of those bytes in the second half of the time, per second
}

func (t speedTurn) getSeconds() float64 { return t.seconds }
func (t speedTurn) linkMB() float64     { return t.link / 1e6 }

// speedEntry describes a turn.
type speedEntry struct {
	who        contender
	congestion string
	partial    bool          // only the first of loadParts is written
	limit      time.Duration // a longer turn fails with errTooSlow
}

var errTooSlow = errors.New("the turn has exceeded its time limit")

// loadParts divides the load of the mirror as installed on a line with loss, where the whole load
// would take minutes. A part must meet enough losses for TCP to settle.
func (c speedCase) loadParts() int64 {
	if c.line.shape.Loss >= 0.01 {
		return 16
	}
	return 8
}

func (c speedCase) measure(ctx context.Context, o options) (figures []string, err error) {
	o.export = databaseVolumeBytes
	o.writes = "stable"
	o.imageMiB = c.mib

	err = c.content.with(ctx, o, func(load recordedLoad) error {
		race, err := c.race(o.rounds, func(entry speedEntry) (t speedTurn, err error) {
			if !entry.partial {
				return c.turn(ctx, o, load, entry)
			}

			err = withLoad(ctx, load.before, firstWrites(load.writes, int64(load.bytes())/c.loadParts()), func(part recordedLoad) error {
				t, err = c.turn(ctx, o, part, entry)
				return err
			})
			return t, err
		})
		if err != nil {
			return err
		}

		figures = race.figures(load.bytes())
		return nil
	})
	return figures, err
}

// mirrors returns the mirrors that may be the fastest. Compression cannot help with random data, and
// otherwise always helps on a line that one core can fill with zstd.
func (c speedCase) mirrors() []contender {
	switch {
	case c.content.name == randomContent.name:
		return []contender{plainMirror}
	case c.line.shape.Mbit <= 100:
		return []contender{compressingMirror}
	}
	return []contender{compressingMirror, plainMirror}
}

// speedRace holds the turns of a case, by round.
type speedRace struct{ weir, installed, tuned []speedTurn }

// race lets the tuned mirror, Weir and the mirror as installed take turns. The first of all turns
// selects the mirror.
func (c speedCase) race(rounds int, turn func(speedEntry) (speedTurn, error)) (speedRace, error) {
	const tuned, ours, installed, contenders = 0, 1, 2, 3 // Weir is next to both mirrors
	mirrors := c.mirrors()
	partial := c.line.shape.Loss > 0

	turns, err := takeTurns(rounds, contenders, func(i int) (speedTurn, error) {
		switch i {
		case tuned:
			fastest, t, err := fastestTuned(mirrors, turn)
			mirrors = []contender{fastest}
			return t, err
		case ours:
			return turn(speedEntry{who: weirContender, congestion: cubic, limit: settleMax})
		}
		return turn(speedEntry{who: mirrors[0], congestion: cubic, partial: partial, limit: settleMax})
	})
	if err != nil {
		return speedRace{}, err
	}

	// For the whole load, the mirror would send as many bytes as it does when it is tuned. TCP is
	// fast until the first losses, so the rest would cross at the late rate.
	if partial {
		for round := range rounds {
			part := &turns[installed][round]
			part.seconds += (turns[tuned][round].link - part.link) / part.lateRate
		}
	}

	return speedRace{weir: turns[ours], installed: turns[installed], tuned: turns[tuned]}, nil
}

// fastestTuned gives each mirror a turn with BBR, and stops it once it has lost.
func fastestTuned(mirrors []contender, turn func(speedEntry) (speedTurn, error)) (fastest contender, best speedTurn, err error) {
	limit := settleMax
	for i, mirror := range mirrors {
		t, err := turn(speedEntry{who: mirror, congestion: bbr, limit: limit})
		if i > 0 && errors.Is(err, errTooSlow) {
			continue
		}
		if err != nil {
			return fastest, best, err
		}

		fastest, best = mirror, t
		limit = time.Duration(t.seconds * float64(time.Second))
	}

	return fastest, best, nil
}

// figures returns the cells of a row that follow its name.
func (r speedRace) figures(written float64) []string {
	seconds := func(turns []speedTurn) string { return fmt.Sprintf("%.1f", median(each(turns, speedTurn.getSeconds))) }
	link := func(turns []speedTurn) string { return fmt.Sprintf("%.0f", median(each(turns, speedTurn.linkMB))) }

	return []string{
		fmt.Sprintf("%.0f", written/1e6),
		seconds(r.weir),
		seconds(r.installed),
		seconds(r.tuned),
		ratio(r.installed, r.weir, speedTurn.getSeconds),
		ratio(r.tuned, r.weir, speedTurn.getSeconds),
		r.tuned[0].contender,
		link(r.weir),
		link(r.tuned),
	}
}

// turn sends the load through new servers and a new line. The line is limited only for the load,
// and not for the content that precedes it.
func (c speedCase) turn(ctx context.Context, o options, load recordedLoad, entry speedEntry) (t speedTurn, err error) {
	o.mirrored = load.before // saves several seconds of each turn
	err = c.line.with(ctx, o, entry.congestion, func(line openLine) error {
		return entry.who.run(ctx, o, func(r replicator) error {
			if err := load.prepare(ctx, r); err != nil {
				return err
			}
			unix.Sync() // so that the disk has no work left from the preparation, or from the previous turn

			err := line.limited(func(ctx context.Context) (err error) {
				t, err = timeDelivery(ctx, line, load, r, entry.limit)
				return err
			})
			if err != nil {
				return err
			}
			return load.compare(ctx, r)
		})
	})
	if err != nil {
		return t, err
	}

	t.contender = entry.who.name
	fmt.Fprintf(os.Stderr, "%s: %s, %s: %.0f MB in %.2f s, %.1f MB on the link\n",
		c.name(), t.contender, entry.congestion, load.bytes()/1e6, t.seconds, t.linkMB())
	return t, nil
}

// lineSample is the count of a line's bytes at one moment.
type lineSample struct {
	at    time.Time
	bytes int64
}

func timeDelivery(ctx context.Context, line openLine, load recordedLoad, r replicator, limit time.Duration) (speedTurn, error) {
	limited, cancel := context.WithTimeoutCause(ctx, limit, errTooSlow)
	defer cancel()

	sample := func() lineSample { return lineSample{time.Now(), line.bytes()} }
	samples := []lineSample{sample()}
	delivered := make(chan error, 1)
	go func() {
		delivered <- r.deliver(limited, func() error {
			_, err := load.replayTo(limited, r.uri)
			return err
		})
	}()

	for tick := time.Tick(100 * ms); ; {
		select {
		case <-tick:
			samples = append(samples, sample())
		case err := <-delivered:
			first, middle, last := samples[0], samples[len(samples)/2], sample()
			return speedTurn{
				seconds:  last.at.Sub(first.at).Seconds(),
				link:     float64(last.bytes - first.bytes),
				lateRate: float64(last.bytes-middle.bytes) / last.at.Sub(middle.at).Seconds(),
			}, errors.Join(err, context.Cause(limited))
		}
	}
}
