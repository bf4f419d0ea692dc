package vm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/backoff"
)

// holderName is the program name under which this executable runs as a holder.
const holderName = "weir-vm-backup"

// A holder starts here rather than in main, so that every program that links this package can run
// one.
func init() {
	if len(os.Args) == 2 && os.Args[0] == holderName {
		if !runHolder(os.Stdin, os.Stdout) {
			os.Exit(1)
		}
		os.Exit(0)
	}
}

// cleanUpPatience is how long a holder retries its cleanup.
const cleanUpPatience = 5 * time.Minute

var cleanUpDelays = backoff.Policy{First: pollInterval, Max: time.Second}

// The holder reads a holdRequest, begins the backup, and writes a snapshot. It then writes a
// verdict as soon as its input closes or the backup has to end, and exits when it has cleaned up.
// All three are JSON.
type (
	holdRequest struct {
		Config   Config
		Dir      string // of the protection's state
		Relay    string // path of the socket at which to serve NBD, in a directory of its own
		Round    string
		Job      string
		Disks    []api.SourceDisk
		Since    []string // for each of inventory.Disks, the sealed round or the start that its copy descends from, or ""
		Previous string   // the round's previous job, if there is one; the changes since then are wanted instead
	}
	snapshot struct {
		Error     string
		Inventory inventory
		Moment    time.Time
		Frozen    bool
		NotFrozen string   // why the freeze that was asked for did not happen
		Untracked []string // for each of inventory.Disks, why its changes are not exported, or ""
	}
	verdict struct {
		Error string // if empty, everything that was read shows the snapshot's moment
	}
)

// holder is the state of the holder process.
type holder struct {
	holdRequest
	hypervisor hypervisor
	scratch    *scratchSpace
	jobs       []blockJob
	thawWasDue bool // an earlier holder has left a thaw, so this one does not wait for it
}

// runHolder reports whether it has completed a backup and left nothing behind.
func runHolder(in io.Reader, out io.Writer) bool {
	signal.Ignore(syscall.SIGPIPE, syscall.SIGHUP)

	// systemd signals all processes of the service: with SIGTERM when the gateway has died, and
	// with SIGABRT when it hangs.
	terminated, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT, syscall.SIGABRT, syscall.SIGQUIT)
	defer stop()

	var h holder
	if json.NewDecoder(in).Decode(&h.holdRequest) != nil {
		return false
	}
	defer os.Remove(filepath.Dir(h.Relay)) // in case the gateway has died

	released, release := context.WithCancel(terminated)
	go func() {
		defer release()
		_, _ = io.Copy(io.Discard, in)
	}()

	// A failed write means that the gateway has died, which also closes the input.
	replies := json.NewEncoder(out)
	locked, err := lock(released, h.Dir)
	if err != nil {
		_ = replies.Encode(snapshot{Error: err.Error()})
		return false
	}
	defer locked.Close()

	h.thawWasDue = thawIsDue(h.Dir)
	snap, err := h.begin()
	var listener net.Listener
	if err == nil {
		listener, err = net.Listen("unix", h.Relay)
	}

	if err != nil {
		_ = replies.Encode(snapshot{Error: err.Error()})
		h.finish(locked)
		return false
	}

	// The snapshot may be larger than the pipe, and a stalled gateway must not hold up the watch or
	// the cleanup.
	verdicts := make(chan verdict, 1)
	var replying sync.WaitGroup
	replying.Go(func() {
		_ = replies.Encode(snap)
		_ = replies.Encode(<-verdicts)
	})

	var v verdict
	if err := h.serve(released, listener); err != nil {
		v.Error = err.Error()
	}

	verdicts <- v
	defer replying.Wait()
	return h.finish(locked)
}

// begin begins the backup. It is not interrupted, because libvirt would complete an abandoned call
// after the cleanup.
func (h *holder) begin() (snap snapshot, err error) {
	limit := stepTimeout
	if h.Config.Freeze {
		limit += freezeDelayMax
	}

	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	if h.hypervisor, err = connect(ctx, h.Config); err != nil {
		return snap, err
	}

	inv, err := h.hypervisor.inspect(ctx)
	if err != nil {
		return snap, err
	}
	if !inv.Running || !slices.Equal(inv.sourceDisks(), h.Disks) {
		return snap, errChanged
	}
	if err := checkIOThreads(ctx, h.hypervisor); err != nil { // the VM may have been restarted since it was described
		return snap, err
	}

	if jobs, err := blockJobs(ctx, h.hypervisor); err != nil {
		return snap, err
	} else if len(jobs) > 0 {
		return snap, fmt.Errorf("another program's %s job %s is using the VM's disks; %w", jobs[0].Type, jobs[0].ID, errBusy)
	}

	if h.hypervisor.busy(ctx) {
		return snap, fmt.Errorf("another program is saving or migrating the VM, or taking a snapshot; %w", errBusy)
	}

	snap.Inventory = inv
	if h.scratch, err = newScratchSpace(h.Config, h.Round, inv.Disks); err != nil {
		return snap, err
	}
	if err := h.Config.startBitmaps(ctx, h.hypervisor, inv.images(), h.Job, append(h.Since, h.Previous)); err != nil {
		return snap, err
	}
	if err := h.beginBackup(ctx, &snap); err != nil {
		return snap, err
	}
	if h.jobs, err = blockJobs(ctx, h.hypervisor); err != nil {
		return snap, err
	}
	if len(h.jobs) != len(inv.Disks) {
		return snap, errBackupEnded
	}
	if err := h.confirm(ctx, inv); err != nil {
		return snap, err
	}

	for i, d := range inv.Disks {
		bitmap, untracked := h.Config.tracking(d, cmp.Or(h.Previous, h.Since[i]))
		snap.Untracked = append(snap.Untracked, untracked)
		if untracked == "" {
			if err := h.Config.exportChanges(ctx, h.hypervisor, d, bitmap, h.Config.object("changes", i)); err != nil {
				return snap, err
			}
		}
	}

	if inv.NVRAM != nil {
		name := h.Config.nvramExport()
		err = h.hypervisor.monitor(ctx, "block-export-add", qmp.Args{
			"type":      "nbd",
			"id":        name,
			"name":      name,
			"node-name": inv.NVRAM.Node,
		}, nil)
	}

	return snap, err
}

// confirm inspects the VM again once the backup keeps other operations away. If a snapshot, a
// restart or a hot-plug has completed since inv was taken, the bitmaps and the backup may belong to
// different images.
func (h *holder) confirm(ctx context.Context, inv inventory) error {
	var devices []blockStats // unlike query-block, they show the nodes below the backup's filter
	if err := h.hypervisor.monitor(ctx, "query-blockstats", nil, &devices); err != nil {
		return err
	}

	nodes, err := blockNodes(ctx, h.hypervisor)
	if err != nil {
		return err
	}

	for _, d := range inv.Disks {
		active := slices.ContainsFunc(devices, func(s blockStats) bool { return s.QDev == d.QDev && s.writesTo(d.Node) })
		tracked := slices.ContainsFunc(nodes, func(n blockNode) bool {
			return n.Name == d.Node && n.Image.Size == d.Size && n.hasBitmap(h.Config.bitmapName(d, h.Job))
		})
		if !active || !tracked || len(devices) != inv.Devices {
			return errChanged
		}
	}

	// Only this listing shows the bitmaps that a snapshot has left on a backing image.
	nodes = slices.DeleteFunc(nodes, func(n blockNode) bool {
		return slices.ContainsFunc(inv.images(), func(d disk) bool { return d.Node == n.Name })
	})
	return removeBitmapsOf(ctx, h.hypervisor, nodes, h.Config.prefix(), h.Config.pausedBitmap())
}

// beginBackup fixes the moment of the round.
func (h *holder) beginBackup(ctx context.Context, snap *snapshot) error {
	begin := func() error {
		snap.Moment = time.Now()
		if err := h.hypervisor.beginBackup(ctx, h.socket(), snap.Inventory.Disks, h.scratch.paths()); errors.Is(err, errBusy) {
			return err
		} else if err != nil {
			return fmt.Errorf("beginning the backup job, for which QEMU needs write access to %s: %w", h.Config.Scratch, err)
		}
		return nil
	}

	if !h.Config.Freeze || snap.Inventory.Paused {
		return begin()
	}

	notFrozen, err := whileFrozen(ctx, h.hypervisor, h.Dir, begin)
	if snap.Frozen = notFrozen == nil; !snap.Frozen {
		snap.NotFrozen = notFrozen.Error()
	}
	return err
}

func (h *holder) socket() string { return h.Config.scratchPath(h.Round, socketSuffix) }

var (
	errChanged     = errors.New("the VM was started or stopped, or its disks changed, during the round")
	errBackupEnded = errors.New("the backup job ended during the round, because the VM stopped or another program cancelled the job")
)

// serve relays NBD until released ends or scratch space runs short. It then checks that the backup
// still runs.
func (h *holder) serve(released context.Context, listener net.Listener) error {
	relaying, stop := context.WithCancel(released)
	var relayed sync.WaitGroup
	relayed.Go(func() { relay(relaying, listener, h.socket(), h.checkJobs) })
	relayed.Go(func() { keepThawing(relaying, h.hypervisor, h.Dir) })

	var err error
	select {
	case <-released.Done():
	case err = <-h.scratch.shortage:
	}

	stop()
	relayed.Wait()
	if err != nil {
		return err
	}

	// Once a job is cancelled, the export shows the guest's newer writes for a moment before it
	// closes.
	return h.checkJobs()
}

// checkJobs returns an error unless all jobs of the backup are still running.
func (h *holder) checkJobs() error {
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()

	jobs, err := blockJobs(ctx, h.hypervisor)
	for err != nil && !errors.Is(err, errGone) && backoff.Sleep(ctx, 20*pollInterval) == nil { // the jobs survive a restart of libvirt
		err = withHypervisor(ctx, h.Config, func(ctx context.Context, again hypervisor) error {
			running, err := again.running(ctx)
			if err == nil && running {
				jobs, err = blockJobs(ctx, again)
			}
			return err
		})
	}

	if err != nil || !slices.EqualFunc(jobs, h.jobs, func(now, before blockJob) bool { return now.ID == before.ID && now.active() }) {
		return errors.Join(errBackupEnded, err)
	}
	return nil
}

// finish cleans up, releases the lock, and waits until the guest is thawed.
func (h *holder) finish(locked io.Closer) (clean bool) {
	clean = h.cleanUp()
	locked.Close()
	return clean && (h.thawWasDue || awaitThaw(h.Config, h.Dir))
}

// cleanUp ends the backup. If it gives up, the gateway has to continue.
func (h *holder) cleanUp() (clean bool) {
	if h.hypervisor == nil {
		return true
	}

	h.hypervisor.close()
	if h.scratch != nil {
		defer h.scratch.close()
	}

	ctx, cancel := context.WithTimeout(context.Background(), cleanUpPatience)
	defer cancel()

	for delay := time.Duration(0); backoff.Sleep(ctx, delay) == nil; delay = cleanUpDelays.Next(delay) {
		err := cleanUp(ctx, h.Config, h.Dir)
		untouched := errors.Is(err, errBusy) && h.scratch == nil
		if err == nil || errors.Is(err, errFrozen) || untouched {
			return true
		}
	}

	return false
}
