package vm

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/appliance/machine/virt/virttest"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm/vmtest"
	"github.com/weirstor/weir/tests/testenv"
)

// oneStepPerJob makes a comparison of a disk take four jobs.
var oneStepPerJob = pace{overrun: time.Hour, step: stepMax / 4}

//weir:extra
func TestRoundOfSeveralJobs(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	r.source.pace = oneStepPerJob
	r.write(0, 0, 4096, 1)

	r.during = func() {
		r.write(0, 0, 4096, 2)      // behind the comparison
		r.write(0, 60<<20, 4096, 3) // ahead of it
		conn, err := qmp.Dial(t.Context(), r.QMP)
		r.must(err)
		conn.Close()
	}

	r.round("hda")
	r.checkCopies()
	if r.hashed != diskSize || len(r.Bitmaps()) != 2 {
		t.Errorf("the round compared %d bytes and left the bitmaps %v, want the disk's size and those of two jobs", r.hashed, r.Bitmaps())
	}

	t.Log("a round of several jobs that is not sealed loses no change")
	r.write(0, 1<<20, 4096, 4)
	since := r.since
	r.check.Range.Len = diskSize
	r.round()
	r.since, r.copies["hda"][1<<20] = since, 0
	r.round()
	r.checkCopies()
}

//weir:full-only
func TestStalledGatewayDoesNotHoldTheJob(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	r.round("hda")
	r.write(0, 0, 4096, 1)
	r.source.pace.jobTime, r.source.pace.overrun, r.stall = 0, 2*time.Second, true
	r.round()
	r.checkCopies()
}

//weir:full-only
func TestChecksAndLostBlocks(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"raw"}})
	r.write(0, 60<<20, 4096, 1)
	r.source.pace = oneStepPerJob

	whole := api.Range{Len: diskSize}
	for _, enter := range []func(){func() {}, r.Stop} {
		enter()
		r.round("hda")
		r.copies["hda"][60<<20], r.check.Range = 9, whole
		if _, differs := errors.AsType[*protect.DifferenceError](r.try()); !differs {
			t.Error("the check has missed a difference")
		}
		r.check = api.RoundCheck{Range: whole, Lost: []api.Range{{Off: 60 << 20, Len: protect.ChunkBytes}}}
		r.round()
		r.checkCopies()
	}

	t.Log("the writes of a VM that starts during a check are no difference")
	r.source.pace = oneJob
	r.check = api.RoundCheck{Range: whole, Lost: []api.Range{{Off: 60 << 20, Len: protect.ChunkBytes}}}
	r.during = func() { r.Start(); r.write(0, 0, 4096, 2) }
	r.fails("was started")
}

//weir:full-only
func TestLibvirtDuringLongRound(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"qcow2"}})
	logged := func() int {
		log, err := os.ReadFile(filepath.Join(r.Libvirt.Dir, "libvirtd.log"))
		r.must(err)
		return strings.Count(string(log), "error :")
	}

	before := logged()
	r.source.pace = oneStepPerJob
	if r.round("hda"); logged() != before {
		t.Errorf("a round has added %d errors to libvirt's log", logged()-before)
	}

	t.Log("libvirt restarts")
	r.write(0, 0, 4096, 1)
	r.since, r.during = "", func() { r.Libvirt.Restart(t) }

	if r.round("hda"); r.hashed != diskSize {
		t.Errorf("the round compared %d bytes of a disk of %d", r.hashed, diskSize)
	}

	t.Log("a snapshot waits for the end of one job")
	r.write(0, 0, 4096, 2)

	snapshot := make(chan error, 1)
	r.since, r.during = "", func() {
		r.write(0, 0, 4096, 3)
		go func() {
			_, err := r.Libvirt.TryVirsh("snapshot-create-as", r.Name, "overlay", "--disk-only", "--no-metadata")
			snapshot <- err
		}()
	}

	r.round("hda")
	r.must(<-snapshot)
	r.checkCopies()
	r.checkNoBackup()
}

// libvirt can be killed after it has sent these commands, and before it has recorded the job.
//
//weir:full-only
func TestBackupThatLibvirtHasForgotten(t *testing.T) {
	r := newRig(t, vmtest.Options{Libvirt: virttest.Start(t), Formats: []string{"raw"}})
	scratch, socket := r.source.config.scratchPath("0", "-0.qcow2"), r.source.config.scratchPath("0", socketSuffix)
	r.must(os.WriteFile(scratch, emptyQcow2(diskSize), 0o600))
	r.Monitor("blockdev-add", qmp.Args{"driver": "file", "node-name": "libvirt-2-storage", "filename": scratch}, nil)

	r.Monitor("blockdev-add", qmp.Args{
		"driver":    "qcow2",
		"node-name": "libvirt-2-format",
		"file":      "libvirt-2-storage",
		"backing":   r.Node(0),
	}, nil)

	r.Monitor("nbd-server-start", qmp.Args{"addr": qmp.Args{"type": "unix", "data": qmp.Args{"path": socket}}}, nil)
	r.Monitor("blockdev-backup", qmp.Args{
		"job-id":       "backup-hda",
		"device":       r.Node(0),
		"target":       "libvirt-2-format",
		"sync":         "none",
		"auto-dismiss": false,
	}, nil)

	r.round("hda")
	r.checkNoBackup()
}

//weir:full-only
func TestPauseAllowsLoadVM(t *testing.T) {
	r := newRig(t, vmtest.Options{Formats: []string{"qcow2"}})
	human := func(command string) (complaint string) {
		r.Monitor("human-monitor-command", qmp.Args{"command-line": command}, &complaint)
		return complaint
	}

	human("savevm before")
	r.write(0, 0, 4096, 1)
	r.round("hda")

	if complaint := human("loadvm before"); !strings.Contains(complaint, "dirty bitmaps") {
		t.Errorf("loadvm answered %q, but must not change a disk that is tracked", complaint)
	}

	r.must(r.source.Release(t.Context()))
	if complaint := human("loadvm before"); complaint != "" {
		t.Error(complaint)
	}

	r.round("hda")
	r.checkCopies()
}

func TestJobsGrowOnlyIfTheGuestOutrunsThem(t *testing.T) {
	for b, grows := range map[sendCounts]bool{
		{inherited: 0, sent: 100, left: 9000}:    false,
		{inherited: 9000, sent: 100, left: 8950}: false,
		{inherited: 9000, sent: 0, left: 9500}:   false,
		{inherited: 10, sent: 100, left: 0}:      false,
		{inherited: 9000, sent: 100, left: 8990}: true,
		{inherited: 10, sent: 100, left: 500}:    true,
	} {
		if got := defaultPace.after(b, false).jobTime; got > defaultPace.jobTime != grows {
			t.Errorf("after %+v, a job takes %v", b, got)
		}
	}
}

func TestWhichComparisonsAreThrottled(t *testing.T) {
	for c, want := range map[struct{ copied, last bool }]bool{
		{false, false}: false,
		{true, false}:  true,
		{true, true}:   false,
	} {
		transfer := (&Source{copied: c.copied}).newTransfers(&protect.Round{Last: c.last, Disks: []*protect.Disk{{}}}, 1)[0]
		if got := transfer.throttle != nil; got != want {
			t.Errorf("%+v: throttled is %v", c, got)
		}
	}

	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		full := newThrottle()
		full.inFlight.TryAcquire(shares)
		slow := (&transfer{throttle: full}).throttled(ctx, export{})
		if _, err := slow.ReadAt(make([]byte, 512), 0); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a read beyond the limit returned %v", err)
		}
	})
}

// libvirt dismisses a finished blockpull a moment after its end. Until then, listing the nodes
// crashes QEMU 7.2.
//
//weir:full-only
func TestFinishedPullDoesNotCrashQEMU(t *testing.T) {
	withBoth(t, vmtest.Options{Formats: []string{"qcow2"}}, func(t *testing.T, r *rig) {
		r.round("hda")
		r.Monitor("block-stream", qmp.Args{"job-id": "pull", "device": r.Node(0), "auto-dismiss": false}, nil)

		testenv.Until(t, "the pull has finished", func() bool {
			var jobs []blockJob
			r.Monitor("query-block-jobs", nil, &jobs)
			return jobs[0].Status == "concluded"
		})

		r.fails("stream job")

		if r.Libvirt != nil { // the pull began after the holder's first look, as during a freeze
			err := withHypervisor(t.Context(), r.source.config, func(ctx context.Context, h hypervisor) error {
				return h.beginBackup(ctx, filepath.Join(r.Scratch, "nbd"), r.source.described.Disks, []string{filepath.Join(r.Scratch, "file")})
			})
			if !errors.Is(err, errBusy) {
				t.Errorf("beginning a backup returned %v", err)
			}
		}

		r.Monitor("job-dismiss", qmp.Args{"id": "pull"}, nil)
		r.round()
	})
}
