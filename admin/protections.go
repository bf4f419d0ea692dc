package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Protections manages a gateway's protected machines. A change is on stable storage when its method
// returns.
type Protections interface {
	Protections() ([]api.Protection, error)
	Protection(machine string) (api.Protection, error)
	// StartProtection creates the machine's group if necessary. It also restarts a protection that
	// has ended.
	StartProtection(ctx context.Context, machine string, in api.ProtectionStart) (api.Protection, error)
	// SetProtectionStandby returns before the disks are added. A failure appears among the
	// machine's warnings.
	SetProtectionStandby(machine string, in api.ProtectionStandby) (api.Protection, error)
	// PauseProtection returns once the protector has released the machine.
	PauseProtection(ctx context.Context, machine string, in api.ProtectionPause) (api.Protection, error)
	// StopProtection waits a few seconds for the protector to clean the source.
	StopProtection(ctx context.Context, machine string) (api.Protection, error)
	Rounds
}

// Rounds receives the rounds of protected machines. Target in package appliance/protect documents
// the methods.
type Rounds interface {
	Report(ctx context.Context, machine string, in api.ProtectorReport) (api.ProtectorOrders, error)
	BeginRound(ctx context.Context, machine string, in api.RoundBegin) (api.Round, error)
	RoundHashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error)
	WriteRound(ctx context.Context, at api.RoundDiskName, p []byte, off int64) error
	ZeroRound(ctx context.Context, at api.RoundDiskName, off, n int64) error
	SealRound(ctx context.Context, machine, round string, in api.RoundSeal) (api.SealedRound, error)
	AbortRound(ctx context.Context, machine, round string, in api.RoundAbort) error
}

func protectionRoutes(b Protections) []*route {
	disk := func(in calls.RoundRangeIn) api.RoundDiskName {
		return api.RoundDiskName{Machine: in.Machine, Round: in.Round, Disk: in.Disk, Check: in.Check, Keyed: in.Keyed}
	}

	return []*route{
		jsonRoute(calls.ListProtections, func(context.Context, calls.None) (api.ProtectionList, error) {
			items, err := b.Protections()
			return api.ProtectionList{Items: items}, err
		}),
		jsonRoute(calls.GetProtection, func(_ context.Context, in calls.OfMachine) (api.Protection, error) {
			return b.Protection(in.Machine)
		}),
		jsonRoute(calls.StartProtection, func(ctx context.Context, in calls.StartProtectionIn) (api.Protection, error) {
			return b.StartProtection(ctx, in.Machine, in.Body)
		}),
		jsonRoute(calls.SetProtectionStandby, func(_ context.Context, in calls.SetProtectionStandbyIn) (api.Protection, error) {
			return b.SetProtectionStandby(in.Machine, in.Body)
		}),
		jsonRoute(calls.PauseProtection, func(ctx context.Context, in calls.PauseProtectionIn) (api.Protection, error) {
			return b.PauseProtection(ctx, in.Machine, in.Body)
		}),
		jsonRoute(calls.StopProtection, func(ctx context.Context, in calls.OfMachine) (api.Protection, error) {
			return b.StopProtection(ctx, in.Machine)
		}),
		jsonRoute(calls.ReportProtector, func(ctx context.Context, in calls.ReportProtectorIn) (api.ProtectorOrders, error) {
			return b.Report(ctx, in.Machine, in.Body)
		}),
		jsonRoute(calls.BeginRound, func(ctx context.Context, in calls.BeginRoundIn) (api.Round, error) {
			return b.BeginRound(ctx, in.Machine, in.Body)
		}),
		jsonRoute(calls.RoundHashes, func(ctx context.Context, in calls.RoundRangeIn) (api.RoundHashes, error) {
			hashes, err := b.RoundHashes(ctx, disk(in), in.Off, in.Len)
			return api.EncodeRoundHashes(hashes), err
		}),
		emptyRoute(calls.ZeroRound, func(ctx context.Context, in calls.RoundRangeIn) error {
			return b.ZeroRound(ctx, disk(in), in.Off, in.Len)
		}),
		jsonRoute(calls.SealRound, func(ctx context.Context, in calls.SealRoundIn) (api.SealedRound, error) {
			return b.SealRound(ctx, in.Machine, in.Round, in.Body)
		}),
		emptyRoute(calls.AbortRound, func(ctx context.Context, in calls.AbortRoundIn) error {
			return b.AbortRound(ctx, in.Machine, in.Round, in.Body)
		}),
	}
}
