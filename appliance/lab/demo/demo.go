package demo

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/lab/demo/trace"
	"github.com/weirstor/weir/target/nbd/client"
)

//go:embed fixture.trace
var fixture []byte

const (
	volume  = "demo" // the name of the demonstration's volume
	dataDir = "data" // the daemon's data directory, inside the directory of the run
)

// Options configure the demonstration. The zero value is valid, and skips the rounds of small
// updates.
type Options struct {
	Folder     string    // directory to use and keep; empty: a temporary one that is removed
	Rounds     int       // rounds of small updates after the recorded steps
	Out        io.Writer // progress messages; nil: none
	Log        io.Writer // component logs, if Verbose is set
	Verbose    bool
	Hold       bool // stay up at the end until ctx ends
	AtTerminal bool // Out is no log, so it may show the link that creates an admin
}

// demo is one run.
type demo struct {
	opt    Options
	system *appliance.System
	nbd    *client.Client
	truth  []byte // expected content of the volume
	disk   string
	began  time.Time
	report Report

	committed uint64 // end of the newest point
	before    beforeDeletion
}

// Run runs the demonstration. It returns api.ErrDiffers if the volume or the standby disk differs
// from the written data.
func Run(ctx context.Context, opt Options) (Report, error) {
	if opt.Out == nil {
		opt.Out = io.Discard
	}

	dir, err := directory(opt.Folder)
	if err != nil {
		return Report{}, err
	}
	if opt.Folder == "" {
		defer os.RemoveAll(dir)
	}

	d := &demo{opt: opt}
	err = d.run(ctx, dir)
	return d.report, err
}

// directory returns the directory for the files of a run. The volume of an earlier run is read-only
// after its cutover, so a later run gets a new directory inside the kept one.
func directory(kept string) (string, error) {
	if kept == "" {
		return os.MkdirTemp("", "weir-demo-")
	}
	if _, err := os.Stat(filepath.Join(kept, dataDir)); err == nil {
		return os.MkdirTemp(kept, "weir-demo-")
	}
	return kept, nil
}

func (d *demo) run(ctx context.Context, dir string) (err error) {
	workload, err := trace.NewReader(bytes.NewReader(fixture))
	if err != nil {
		return fmt.Errorf("recorded work: %w", err)
	}
	defer workload.Close()

	d.say("This demo replicates a volume to a standby disk, takes it back to the second")
	d.say("before a mistake, and moves it to that disk. Both sites run on this computer.\n")

	d.began = time.Now()
	if err := d.start(ctx, dir, workload.Size()); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.system.Close()) }()

	if err := d.replicate(ctx, workload); err != nil {
		return err
	}
	if err := d.goBack(ctx); err != nil {
		return err
	}
	if err := d.move(ctx); err != nil {
		return err
	}
	d.say("\n%s", verdict(d.report.Undone, time.Since(d.began)))

	if d.opt.Hold {
		page := d.system.Addresses().Page
		if d.opt.AtTerminal {
			page = cmp.Or(d.system.Ready().Setup, page)
		}
		d.say("\nThe web interface is at %s until you press Ctrl-C.", page)
		<-ctx.Done()
	}

	return nil
}

// replicate is the first part. The figures of the report describe only this part.
func (d *demo) replicate(ctx context.Context, workload *trace.Reader) error {
	d.say("\n1. Replicate\n")
	d.say("A host works on an ext4 file system. Weir keeps the standby disk up to date.\n")
	d.say(stepLine, "STEP", "WRITTEN", "SENT", "RATIO")

	err := d.attached(func() error {
		if err := d.replay(ctx, workload); err != nil {
			return err
		}
		if err := d.editText(ctx); err != nil {
			return err
		}
		return d.update(ctx)
	})
	if err != nil {
		return err
	}

	d.report.addTotals(d.system.API().Overview.Status())
	if err := d.report.printTotals(d.opt.Out); err != nil {
		return err
	}

	if err := d.checkReplica(ctx); err != nil {
		return err
	}
	d.report.Seconds = time.Since(d.began).Seconds()
	return nil
}

// attached runs work while the volume is attached through NBD. It detaches afterwards, because a
// volume has one writer at a time, and a revert is refused while a host is attached.
func (d *demo) attached(work func() error) (err error) {
	d.nbd, err = client.Dial(d.system.Addresses().NBD, volume)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.nbd.Close()) }()

	return work()
}

// start starts a gateway and a provider with one volume and one standby disk.
func (d *demo) start(ctx context.Context, dir string, size int64) error {
	d.truth = make([]byte, size)
	d.disk = filepath.Join(dir, "disk.img")
	cfg := config.Default()
	cfg.Data = filepath.Join(dir, dataDir)
	cfg.NBD, cfg.ISCSI, cfg.Admin = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
	cfg.LogBudget = 1 << 30
	cfg.Volumes = []config.Volume{{Name: volume, Size: config.Size(size)}}
	cfg.Disks = []config.Disk{{Volume: volume, Kind: "raw", Place: d.disk}}

	log := slog.New(slog.DiscardHandler)
	if d.opt.Verbose && d.opt.Log != nil {
		log = slog.New(slog.NewTextHandler(d.opt.Log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	}

	d.fact("files", "%s", dir)
	var err error
	if d.system, err = appliance.Start(ctx, api.RoleAll, cfg, log); err != nil {
		return err
	}

	a := d.system.Addresses()
	d.report.Addresses = a
	d.fact("volume", "nbd://%s/%s, iSCSI %s", a.NBD, volume, a.ISCSI)
	d.fact("web interface", "%s", a.Page)
	return nil
}

func (d *demo) say(format string, args ...any) { fmt.Fprintf(d.opt.Out, format+"\n", args...) }

// fact prints a labelled line. The values of all such lines start in the same column.
func (d *demo) fact(label, format string, args ...any) {
	d.say("%-22s %s", label, fmt.Sprintf(format, args...))
}
