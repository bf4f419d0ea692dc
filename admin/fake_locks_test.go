package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Lock(_ context.Context, group string) (api.Lock, error) {
	return api.Lock{Group: group}, nil
}

func (f *fake) SetLock(_ context.Context, group string, in api.LockSet) (api.Lock, error) {
	return api.Lock{Group: group, Days: in.Days}, nil
}

func (f *fake) ThinPoints(_ context.Context, group string, _ api.ThinRequest) (api.Thinned, error) {
	return api.Thinned{Group: group}, nil
}

func (f *fake) MinimumRetention(context.Context) (api.MinimumRetention, error) {
	return api.MinimumRetention{}, nil
}

func (f *fake) SetMinimumRetention(_ context.Context, in api.MinimumRetentionSet) (api.MinimumRetention, error) {
	return api.MinimumRetention{Days: in.Days}, nil
}

func (f *fake) Defaults(context.Context) (api.Defaults, error) { return api.Defaults{}, nil }

func (f *fake) SetDefaults(ctx context.Context, _ api.DefaultsSet) (api.Defaults, error) {
	return f.Defaults(ctx)
}

func (f *fake) RetireMachine(_ context.Context, machine string, _ api.MachineRetire) (api.Retirement, error) {
	return api.Retirement{Machine: machine}, nil
}

func (f *fake) CancelRetirement(context.Context, string) error { return nil }
