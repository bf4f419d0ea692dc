package client

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Me returns the identity that the daemon has authenticated.
func (c *Client) Me(ctx context.Context) (api.Me, error) {
	return Do(ctx, c, calls.GetMe, calls.None{})
}

// Users lists who can log in with a password.
func (c *Client) Users(ctx context.Context) ([]api.User, error) {
	v, err := Do(ctx, c, calls.ListUsers, calls.None{})
	return v.Items, err
}

// CreateUser adds a user.
func (c *Client) CreateUser(ctx context.Context, in api.UserCreate) (api.User, error) {
	return Do(ctx, c, calls.CreateUser, calls.With[api.UserCreate]{Body: in})
}

// ChangeUser changes a user's role or password.
func (c *Client) ChangeUser(ctx context.Context, name string, in api.UserChange) (api.User, error) {
	return Do(ctx, c, calls.ChangeUser, calls.ChangeUserIn{User: name, Body: in})
}

// DeleteUser removes a user.
func (c *Client) DeleteUser(ctx context.Context, name string) error {
	_, err := Do(ctx, c, calls.DeleteUser, calls.OfUser{User: name})
	return err
}

// Tokens lists the API tokens, without their secrets.
func (c *Client) Tokens(ctx context.Context) ([]api.Token, error) {
	v, err := Do(ctx, c, calls.ListTokens, calls.None{})
	return v.Items, err
}

// CreateToken creates an API token. Its secret is returned only this once.
func (c *Client) CreateToken(ctx context.Context, in api.TokenCreate) (api.TokenCreated, error) {
	return Do(ctx, c, calls.CreateToken, calls.With[api.TokenCreate]{Body: in})
}

// DeleteToken revokes a token, by ID or name.
func (c *Client) DeleteToken(ctx context.Context, idOrName string) error {
	_, err := Do(ctx, c, calls.DeleteToken, calls.OfToken{Token: idOrName})
	return err
}
