package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

type options struct {
	nodeDir string // directory for the node of withTwoSites; "" puts it next to the gateway
	tempDir string // parent of the directory of withTwoSites; "" is the system's default
	export  int64  // size in bytes of the exports of weirUp and peer
	seconds int
	rounds  int
	cells   string // substring of the cells to run
	out     string
	binary  string
	writes  string // write mode of Weir, for the jobs that have a choice

	secondsGiven bool             // -seconds is on the command line
	network      *harness.Network // if set, the node of withTwoSites runs on its other machine

	mirrored string // if set, both files of a contender's mirror start as copies of this image

	scale int // pgbench's scale factor

	logBytes int64 // bytes of log that the job "start" writes

	imageMiB int64         // image size for the job "first-sync"
	images   string        // directory that keeps the images between runs
	idle     time.Duration // how long the daemons must be idle before their costs are read
}

func main() {
	o := options{export: exportBytes}
	flag.IntVar(&o.seconds, "seconds", 10, "duration of each benchmark case in seconds, per server and round")
	flag.IntVar(&o.rounds, "rounds", 5, "number of rounds; the median and the range of their results are printed")
	flag.StringVar(&o.cells, "cell", "", "run only the benchmark cases whose name contains this text")
	flag.StringVar(&o.out, "out", "", "write the tables into this file too")
	flag.IntVar(&o.scale, "scale", 50, "scale factor of the job pgbench; each unit is 15 MB of tables")
	flag.Int64Var(&o.logBytes, "log-bytes", 4<<30, "size in bytes of the write log with which a group is opened")
	flag.Int64Var(&o.imageMiB, "image-mib", 2048, "size of the images of first-sync, of the volume of scattered-load, and of the VM's data in life")
	flag.StringVar(&o.images, "images", "", "directory in which the images of first-sync, databases, migration, link-speed and site are kept for the next run")
	flag.DurationVar(&o.idle, "idle", 35*time.Second, "how long the daemons must be idle before first-sync, replay and scattered-load measure their resource use")
	flag.StringVar(&o.writes, "writes", "stable", "write mode of the jobs cells, first-sync, sustained and pgbench: stable or cached")
	flag.Parse()
	flag.Visit(func(f *flag.Flag) { o.secondsGiven = o.secondsGiven || f.Name == "seconds" })
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	if err := run(ctx, o, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options, jobs []string) error {
	var err error
	if o.binary, err = harness.Build(ctx); err != nil {
		return err
	}
	if len(jobs) == 0 {
		return errors.New("say what to measure: cells, burst, writes, neighbours, paused, sustained, scattered, scattered-load, small-edits, point-read, pgbench, databases, replay, journal, migration, cpu, admin, latency, cutover, failback, nbd-alone, iscsi-alone, start, extents, groups, memory, first-sync, classes, importance, wire, continuous, codec, packaging, classifier, pair, pair-resync, truth, link, link-speed, site, way-back, demo, class-paths, life, idle-vm, idle-packs, fleet")
	}
	if err := checkMarks(o.out, jobs); err != nil {
		return err
	}

	for _, job := range jobs {
		var table string
		switch job {
		case "cells":
			table, err = measureCells(ctx, o)
		case "burst":
			table, err = measureBurst(ctx, o)
		case "sustained":
			table, err = measureSustained(ctx, o)
		case "scattered":
			table, err = measureScattered(ctx, o)
		case "small-edits":
			table, err = measureSmallEdits(ctx, o)
		case "scattered-load":
			table, err = measureScatteredLoad(ctx, o)
		case "point-read":
			table, err = measurePointRead(ctx, o)
		case "replay":
			table, err = measureReplay(ctx, o)
		case "pgbench":
			table, err = measurePgbench(ctx, o)
		case "databases":
			table, err = databasesJob().run(ctx, o)
			if err == nil && o.out != "" {
				err = plotDatabases(o.out, table)
			}
		case "link-speed":
			table, err = linkSpeedJob().run(ctx, o)
			if err == nil && o.out != "" {
				err = publishLinkSpeed(o.out, table)
			}
		case "site":
			table, err = measureSite(ctx, o)
		case "way-back":
			table, err = measureWayBack(ctx, o)
		case "journal":
			table, err = measureJournal(ctx, o)
		case "migration":
			table, err = migrationJob().run(ctx, o)
		case "writes":
			table, err = measureWrites(ctx, o)
		case "neighbours":
			table, err = measureNeighbours(ctx, o)
		case "paused":
			table, err = measurePaused(ctx, o)
		case "cpu":
			table, err = measureCPU(ctx, o)
		case "admin":
			table, err = measureAdmin(ctx, o)
		case "latency":
			table, err = measureLatency(ctx, o)
		case "failback":
			table, err = measureFailback(ctx, o)
		case "cutover":
			table, err = measureCutover(ctx, o)
		case "nbd-alone":
			table, err = measureNBDAlone(ctx, o)
		case "iscsi-alone":
			table, err = measureISCSIAlone(ctx, o)
		case "start":
			table, err = measureStart(ctx, o)
		case "groups":
			table, err = measureGroups(ctx, o)
		case "memory":
			table, err = measureMemory(ctx, o)
		case "extents":
			table, err = measureExtents(ctx, o)
		case "first-sync":
			table, err = measureFirstSync(ctx, o)
		case "importance":
			table, err = measureImportance(ctx, o)
		case "classes":
			table, err = measureClasses(ctx, o)
		case "wire":
			table, err = measureWire(ctx, o)
		case "codec":
			table, err = measureCodec(ctx)
		case "continuous":
			table, err = measureContinuous(ctx, o)
		case "packaging":
			table, err = measurePackaging(ctx, o)
		case "classifier":
			table, err = measureClassifier(ctx)
		case "pair":
			table, err = inNetwork(ctx, o, job, measurePair)
		case "pair-resync":
			table, err = inNetwork(ctx, o, job, measurePairResync)
		case "demo":
			table, err = measureDemo(ctx, o)
		case "class-paths":
			table, err = measureClassPaths(ctx, o)
		case "life":
			table, err = measureLife(ctx, o)
		case "link":
			table, err = measureLink(ctx, o)
		case "idle-vm":
			table, err = measureIdleVM(ctx, o)
		case "idle-packs":
			table, err = measureIdlePacks(ctx, o)
		case "fleet":
			table, err = measureFleet(ctx, o)
		case "truth":
			table, err = measureTruth(ctx)
		default:
			err = fmt.Errorf("nothing is called %q", job)
		}

		if err == nil && o.out != "" {
			err = replaceSection(o.out, job, table)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", job, err)
		}
	}

	return nil
}

// checkMarks verifies that the output file has markers for each job, before any time is spent on
// measuring.
func checkMarks(path string, jobs []string) error {
	if path == "" {
		return nil
	}

	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}

	for _, job := range jobs {
		if _, _, err := cutSection(string(b), job); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}

	return nil
}

// cutSection returns the text before and after the named section. The markers are part of head and
// foot.
func cutSection(text, name string) (head, foot string, err error) {
	first, last := "<!-- begin "+name+" -->\n", "<!-- end "+name+" -->\n"
	head, rest, found := strings.Cut(text, first)
	_, foot, closed := strings.Cut(rest, last)
	if !found || !closed {
		return "", "", fmt.Errorf("no marks for %s", name)
	}
	return head + first, last + foot, nil
}

// readSection returns the text between the marks of name in the file.
func readSection(path, name string) (string, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	head, foot, err := cutSection(string(b), name)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return string(b[len(head) : len(b)-len(foot)]), nil
}

// replaceSection puts text between the marks of name in the file.
func replaceSection(path, name, text string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	head, foot, err := cutSection(string(b), name)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(head+"\n"+text+"\n"+foot), 0o644)
}
