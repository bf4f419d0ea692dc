package admin

import (
	"context"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Pair() (api.Pair, error) {
	return api.Pair{State: api.PairSingle, Role: api.PairPrimary}, nil
}

func (f *fake) InitPair(context.Context, api.PairInit) (api.PairToken, error) {
	return api.PairToken{Token: "weirpair1-secret", Expires: time.Now(), Address: "10.0.0.50"}, nil
}

func (f *fake) SwitchPair(context.Context) (api.Pair, error) { return f.Pair() }

func (f *fake) VerifyPair(context.Context, func(api.Progress)) (api.PairVerification, error) {
	return api.PairVerification{Time: time.Now()}, nil
}

func (f *fake) RemovePair(context.Context, api.PairRemove) (api.Pair, error) { return f.Pair() }

func (f *fake) ForcePair(context.Context, api.PairForce) (api.Pair, error) { return f.Pair() }
