package calls

import (
	"github.com/weirstor/weir/admin/api"
)

// Retention rules, quotas, locks and pins.
var (
	GetRetention = declare[OfGroup, api.RetentionPlan]("getRetention", "GET /groups/{group}/retention", Spec{
		Summary: "The retention rule of a group",
	})

	SetRetention = declare[ToGroup[api.RetentionSet], api.RetentionPlan]("setRetention", "PUT /groups/{group}/retention", Spec{
		Summary: "Change the retention rule of a group, or show what a rule would delete",
		State:   part(GetRetention, func(p api.RetentionPlan) any { return p.Retention }),
		keeps: keeping(GetRetention, func(in *ToGroup[api.RetentionSet], now api.RetentionPlan, body []byte) {
			keepRule(&in.Body.Retention, now.Retention, body)
		}),
	})

	ThinPoints = declare[ToGroup[api.ThinRequest], api.Thinned]("thinPoints", "POST /groups/{group}/thin", Spec{
		Summary: "As root at a provider node: keep only one recovery point of each day, overriding the minimum retention",
		Role:    Admin,
	})

	GetQuota = declare[OfGroup, api.Quota]("getQuota", "GET /groups/{group}/quota", Spec{
		Summary: "Show a group's quota at the provider, and the space that its points use",
	})

	SetQuota = declare[ToGroup[api.QuotaSet], api.Quota]("setQuota", "PUT /groups/{group}/quota", Spec{
		Summary: "Set how many bytes the points of a group may use on each provider node",
		State:   part(GetQuota, func(q api.Quota) any { return api.QuotaSet{Bytes: q.Bytes} }),
	})

	GetLock = declare[OfGroup, api.Lock]("getLock", "GET /groups/{group}/lock", Spec{
		Summary: "For how many days the provider locks points of a group",
	})

	SetLock = declare[ToGroup[api.LockSet], api.Lock]("setLock", "PUT /groups/{group}/lock", Spec{
		Summary: "At a provider node: set the lock of a group, or show how much space it needs",
		State:   part(GetLock, func(l api.Lock) any { return fields{"days": l.Days, "quota_bytes": l.QuotaBytes} }),
		keeps:   keeping(GetLock, func(in *ToGroup[api.LockSet], now api.Lock, _ []byte) { in.Body.Days = now.Days }),
	})

	GetMinimumRetention = declare[None, api.MinimumRetention]("getMinimumRetention", "GET /cluster/retention", Spec{
		Summary: "For how many days the cluster keeps recovery points of every group",
	})

	SetMinimumRetention = declare[With[api.MinimumRetentionSet], api.MinimumRetention]("setMinimumRetention", "PUT /cluster/retention", Spec{
		Summary: "At a provider node: set the minimum retention of all groups",
		Role:    Admin,
		State:   whole(GetMinimumRetention),
	})

	GetDefaults = declare[None, api.Defaults]("getDefaults", "GET /cluster/defaults", Spec{
		Summary: "The retention rule and the standby directory of the machines that have none of their own",
	})

	SetDefaults = declare[With[api.DefaultsSet], api.Defaults]("setDefaults", "PATCH /cluster/defaults", Spec{
		Summary: "At a provider node: change the default retention rule or standby directory",
		Role:    Admin,
		State:   whole(GetDefaults),
		keeps: keeping(GetDefaults, func(in *With[api.DefaultsSet], now api.Defaults, body []byte) {
			if in.Body.Retention != nil {
				keepRule(in.Body.Retention, now.Retention, body)
			}
		}),
	})

	ListPins = declare[None, api.PinList]("listPins", "GET /pins", Spec{
		Summary: "The pins, which keep retention from deleting points",
	})

	ReleasePin = declare[OfPin, None]("releasePin", "DELETE /pins/{pin}", Spec{
		Summary: "Release a pin whose clone or reader is lost; retention may delete its point then",
		Role:    Admin,
		State:   noState,
	})
)

// OfPin names a pin.
type OfPin struct {
	Pin string `path:"pin"`
}
