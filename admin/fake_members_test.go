package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) CreateJoinToken(_ context.Context, t api.JoinTokenCreate) (api.JoinToken, error) {
	f.mu.Lock()
	defer f.mu.Unlock()

	if t.Role == "" {
		return api.JoinToken{}, fmt.Errorf("%w: no role", api.ErrInvalid)
	}

	token := api.JoinToken{
		ID:      "0a1b2c3d",
		Role:    t.Role,
		Name:    t.Name,
		Issuer:  "node/n1",
		Expires: time.Unix(2e9, 0).UTC(),
	}

	f.tokens = append(f.tokens, token)
	token.Token = "weir-join-x"
	return token, nil
}

func (f *fake) JoinTokens(context.Context) ([]api.JoinToken, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tokens, nil
}

func (f *fake) RevokeJoinToken(_ context.Context, id string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.tokens) == 0 || f.tokens[0].ID != id {
		return fmt.Errorf("%w: token %s", api.ErrNotFound, id)
	}
	f.tokens = nil
	return nil
}

func (f *fake) TransferLead(ctx context.Context, _ string) (api.Cluster, error) {
	return f.Cluster(ctx)
}

func (f *fake) ReplaceNode(ctx context.Context, node string, force bool) (api.Placement, error) {
	if !force {
		return api.Placement{}, fmt.Errorf("%w: node %s answers", api.ErrConflict, node)
	}
	return f.Placement(ctx)
}

func (f *fake) Placement(context.Context) (api.Placement, error) {
	return api.Placement{
		Replicas: 3,
		Groups:   2,
		Moving:   []api.PlacementGroup{{ID: "g", Name: "main", Replicas: []string{"a"}, Joining: []string{"b"}}},
	}, nil
}

func (f *fake) Autopilot(_ context.Context, set *api.Autopilot) (api.Autopilot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if set != nil {
		f.autopilot = *set
	}
	return f.autopilot, nil
}
