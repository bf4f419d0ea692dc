package protect

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Source reads one machine. Run calls its methods one at a time. Their errors are shown to the
// operator as the reason why there is no newer recovery point.
type Source interface {
	// Describe returns the machine as it is now. It is called before every round.
	Describe(ctx context.Context) (Machine, error)

	// Copy writes to r until the copies of all of r.Disks show one moment, and returns after all
	// its writes have returned. It may write a range more than once. It must fail if the machine's
	// disks no longer match r.Disks. After an error the round is aborted, and the source must keep
	// the changes that it has tracked. Copy also sends Disk.Lost, and checks Disk.Unchecked.
	Copy(ctx context.Context, r *Round) (Result, error)

	// Sealed reports that the round is on stable storage at the gateway, so changes from before its
	// moment can be forgotten. The call is missed if the gateway's reply is lost or the process
	// ends. The next round's Disk.Since then names the round.
	Sealed(ctx context.Context, round string) error

	// Remove removes everything that protection has put on the source, after protection has ended.
	// It is retried until it succeeds.
	Remove(ctx context.Context) error
}

// Quiescer is a Source that can stop its machine for a cutover. For any other Source, the operator
// or the group's quiesce hook must stop the applications.
type Quiescer interface {
	// Quiesce returns once the machine no longer writes. Copy must still work afterwards.
	Quiesce(ctx context.Context) error

	// Resume undoes Quiesce after a cutover was rolled back. It is never called once the copy has
	// been promoted. It is also called when Run starts, for the sake of an earlier process, so it
	// must do nothing unless Quiesce has stopped the machine.
	Resume(ctx context.Context) error
}

// StopChecker is a Quiescer whose machine may write again without Resume, as after a reboot.
type StopChecker interface {
	// CheckStopped returns an error unless the machine is stopped, and has not written since its
	// last round. A cutover asks for this just before its fence.
	CheckStopped() error
}

// Releaser is a Source that can obstruct the machine's administrator even between rounds.
type Releaser interface {
	// Release is called when a pause begins, after the open round has ended. It is retried until it
	// succeeds.
	Release(ctx context.Context) error
}

// Machine describes a source.
type Machine struct {
	Identity string // stays the same across restarts, and differs between machines
	Disks    []api.SourceDisk
	Warnings []string // problems that need attention; each raises an alert for as long as it is listed

	// Uncopied describes each disk that is neither in Disks nor excluded by name. Rounds continue
	// for the other disks, but the machine is at risk, and cannot be cut over.
	Uncopied []string

	Allocated int64 // a lower bound of the bytes of data on all disks

	// MayRestart says that the machine has stopped, and that its disks need a full read, which a
	// start would make useless. Unless it was requested, the round then waits a little for that
	// start.
	MayRestart bool
}

// Result describes the state that Copy has written.
type Result struct {
	Moment      time.Time // that the disks show, by this process's clock
	Application bool      // the file systems were frozen, or the machine was stopped
	ShutOff     bool      // the machine is off
	Skipped     bool      // no disk has changed, so nothing was read, and each Since stays; only if Round.MaySkip
	Doubt       string    // why the machine may have newer data elsewhere, and what to do about it

	Definition *api.MachineDefinition // at Moment; nil if it is unknown. Its volumes are named by api.MachineVolume.

	Warnings []string // like those of Machine, for problems that this round has found
}
