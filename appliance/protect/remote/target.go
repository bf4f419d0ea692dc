package remote

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
)

// Target is the gateway that Client calls. Its methods have no time limit of their own.
type Target struct{ Client *client.Client }

func roundOf(at api.RoundDiskName) calls.OfRound {
	return calls.OfRound{Machine: at.Machine, Round: at.Round}
}

// Report implements protect.Target.
func (t Target) Report(ctx context.Context, machine string, in api.ProtectorReport) (api.ProtectorOrders, error) {
	return client.Do(ctx, t.Client, calls.ReportProtector, calls.ReportProtectorIn{OfMachine: calls.OfMachine{Machine: machine}, Body: in})
}

// BeginRound implements protect.Target.
func (t Target) BeginRound(ctx context.Context, machine string, in api.RoundBegin) (api.Round, error) {
	return client.Do(ctx, t.Client, calls.BeginRound, calls.BeginRoundIn{OfMachine: calls.OfMachine{Machine: machine}, Body: in})
}

// RoundHashes implements protect.Target.
func (t Target) RoundHashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error) {
	reply, err := client.Do(ctx, t.Client, calls.RoundHashes, calls.RoundRangeIn{
		OfRound: roundOf(at),
		Disk:    at.Disk,
		Off:     off,
		Len:     n,
		Check:   at.Check,
		Keyed:   at.Keyed,
	})
	if err != nil {
		return nil, err
	}
	return reply.Decode((n + api.RoundChunkBytes - 1) / api.RoundChunkBytes), nil
}

// WriteRound implements protect.Target.
func (t Target) WriteRound(ctx context.Context, at api.RoundDiskName, p []byte, off int64) error {
	// After a failure, net/http may still read the body, when the caller has already reused or
	// unmapped p.
	_, err := client.Do(ctx, t.Client, calls.WriteRound, calls.WriteRoundIn{
		OfRound: roundOf(at),
		Disk:    at.Disk,
		Off:     off,
		Body:    slices.Clone(p),
	})
	return err
}

// ZeroRound implements protect.Target.
func (t Target) ZeroRound(ctx context.Context, at api.RoundDiskName, off, n int64) error {
	_, err := client.Do(ctx, t.Client, calls.ZeroRound, calls.RoundRangeIn{
		OfRound: roundOf(at),
		Disk:    at.Disk,
		Off:     off,
		Len:     n,
	})
	return err
}

// SealRound implements protect.Target.
func (t Target) SealRound(ctx context.Context, machine, round string, in api.RoundSeal) (api.SealedRound, error) {
	return client.Do(ctx, t.Client, calls.SealRound, calls.SealRoundIn{OfRound: calls.OfRound{Machine: machine, Round: round}, Body: in})
}

// AbortRound implements protect.Target.
func (t Target) AbortRound(ctx context.Context, machine, round string, in api.RoundAbort) error {
	_, err := client.Do(ctx, t.Client, calls.AbortRound, calls.AbortRoundIn{OfRound: calls.OfRound{Machine: machine, Round: round}, Body: in})
	return err
}
