package admin

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

// Retention decides which unnamed points stay.
type Retention interface {
	Retention(ctx context.Context, group string) (api.RetentionPlan, error)
	// SetRetention replaces a group's rule or, in a dry run, lists the points that it would delete.
	SetRetention(ctx context.Context, group string, r api.RetentionSet) (api.RetentionPlan, error)
	Defaults(ctx context.Context) (api.Defaults, error)
	// SetDefaults returns api.ErrForbidden at a gateway.
	SetDefaults(ctx context.Context, in api.DefaultsSet) (api.Defaults, error)
}

// Quotas limits the space that a group's recovery points may use at the provider.
type Quotas interface {
	Quota(ctx context.Context, group string) (api.Quota, error)
	// SetQuota replaces a group's quota. Nothing is deleted if the group already exceeds it.
	SetQuota(ctx context.Context, group string, q api.QuotaSet) (api.Quota, error)
}

// Locks protects recovery points against deletion from the source site.
type Locks interface {
	Lock(ctx context.Context, group string) (api.Lock, error)
	// SetLock replaces a group's lock or, in a dry run, reports the space that it needs. At a
	// gateway it returns api.ErrForbidden.
	SetLock(ctx context.Context, group string, l api.LockSet) (api.Lock, error)
	// ThinPoints deletes points of a group, even if the minimum retention locks them. At a gateway
	// it returns api.ErrForbidden.
	ThinPoints(ctx context.Context, group string, in api.ThinRequest) (api.Thinned, error)
	MinimumRetention(ctx context.Context) (api.MinimumRetention, error)
	// SetMinimumRetention changes the lock that all groups have. At a gateway it returns
	// api.ErrForbidden.
	SetMinimumRetention(ctx context.Context, m api.MinimumRetentionSet) (api.MinimumRetention, error)
}

// Pins lists and releases the pins that protect recovery points from deletion.
type Pins interface {
	Pins(ctx context.Context) ([]api.Pin, error)
	// ReleasePin returns api.ErrConflict for a pin that this daemon still needs.
	ReleasePin(ctx context.Context, id string) error
}

// checkShorten lets only a local caller shorten a lock. An attacker at the source site may have
// found the provider site's passwords there.
func checkShorten(ctx context.Context, shorten bool, what string) error {
	if !shorten || auth.From(ctx).Via == auth.ViaLocal {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: %s cannot be shortened with a login or an API token", api.ErrForbidden, what),
		"run the command as root on the machine of a provider node")
}

func retentionRoutes(b Backend) []*route {
	return []*route{
		jsonRoute(calls.GetRetention, func(ctx context.Context, in calls.OfGroup) (api.RetentionPlan, error) {
			return b.Retention.Retention(ctx, in.Group)
		}),
		jsonRoute(calls.SetRetention, func(ctx context.Context, in calls.ToGroup[api.RetentionSet]) (api.RetentionPlan, error) {
			return b.Retention.SetRetention(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.GetDefaults, func(ctx context.Context, _ calls.None) (api.Defaults, error) {
			return b.Retention.Defaults(ctx)
		}),
		jsonRoute(calls.SetDefaults, func(ctx context.Context, in calls.With[api.DefaultsSet]) (api.Defaults, error) {
			return b.Retention.SetDefaults(ctx, in.Body)
		}),
		jsonRoute(calls.GetQuota, func(ctx context.Context, in calls.OfGroup) (api.Quota, error) {
			return b.Quotas.Quota(ctx, in.Group)
		}),
		jsonRoute(calls.SetQuota, func(ctx context.Context, in calls.ToGroup[api.QuotaSet]) (api.Quota, error) {
			return b.Quotas.SetQuota(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.GetLock, func(ctx context.Context, in calls.OfGroup) (api.Lock, error) {
			return b.Locks.Lock(ctx, in.Group)
		}),
		jsonRoute(calls.SetLock, func(ctx context.Context, in calls.ToGroup[api.LockSet]) (api.Lock, error) {
			if err := checkShorten(ctx, in.Body.Shorten, "a lock"); err != nil {
				return api.Lock{}, err
			}
			return b.Locks.SetLock(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.ThinPoints, func(ctx context.Context, in calls.ToGroup[api.ThinRequest]) (api.Thinned, error) {
			if err := checkShorten(ctx, !in.Body.DryRun, "a machine's locked history"); err != nil {
				return api.Thinned{}, err
			}
			return b.Locks.ThinPoints(ctx, in.Group, in.Body)
		}),
		jsonRoute(calls.GetMinimumRetention, func(ctx context.Context, _ calls.None) (api.MinimumRetention, error) {
			return b.Locks.MinimumRetention(ctx)
		}),
		jsonRoute(calls.SetMinimumRetention, func(ctx context.Context, in calls.With[api.MinimumRetentionSet]) (api.MinimumRetention, error) {
			if err := checkShorten(ctx, in.Body.Shorten, "the minimum retention"); err != nil {
				return api.MinimumRetention{}, err
			}
			return b.Locks.SetMinimumRetention(ctx, in.Body)
		}),
		jsonRoute(calls.ListPins, func(ctx context.Context, _ calls.None) (api.PinList, error) {
			items, err := b.Pins.Pins(ctx)
			return api.PinList{Items: items}, err
		}),
		emptyRoute(calls.ReleasePin, func(ctx context.Context, in calls.OfPin) error {
			return b.Pins.ReleasePin(ctx, in.Pin)
		}),
	}
}
