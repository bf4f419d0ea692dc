package admin

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/calls"
)

func userRoutes(gate *auth.Gate, overview Overview) []*route {
	return []*route{
		jsonRoute(calls.GetMe, func(ctx context.Context, _ calls.None) (api.Me, error) {
			c := auth.From(ctx)
			return api.Me{Name: c.Name, Role: string(c.Role), Via: c.Via}, nil
		}),
		emptyRoute(calls.ChangePassword, func(ctx context.Context, in calls.With[api.PasswordChange]) error {
			who := auth.From(ctx)
			if _, err := gate.User(who.Name); err != nil || who.Via != auth.ViaSession || who.External {
				return fmt.Errorf("%w: %s has no password here", api.ErrConflict, who.Name)
			}
			return gate.ChangePassword(ctx, who, in.Body.Old, in.Body.New)
		}),
		jsonRoute(calls.ListUsers, func(_ context.Context, _ calls.None) (api.UserList, error) {
			return api.UserList{Items: gate.Users()}, nil
		}),
		jsonRoute(calls.CreateUser, func(ctx context.Context, in calls.With[api.UserCreate]) (api.User, error) {
			return gate.AddUser(ctx, in.Body)
		}),
		jsonRoute(calls.CreateSetupLink, func(context.Context, calls.None) (api.SetupLink, error) {
			return setupLink(gate, overview.Status().Addresses.Page)
		}),
		jsonRoute(calls.GetUser, func(_ context.Context, in calls.OfUser) (api.User, error) {
			return gate.User(in.User)
		}),
		jsonRoute(calls.ChangeUser, func(ctx context.Context, in calls.ChangeUserIn) (api.User, error) {
			return changeUser(ctx, gate, in.User, in.Body)
		}),
		emptyRoute(calls.DeleteUser, func(_ context.Context, in calls.OfUser) error {
			return gate.DeleteUser(in.User)
		}),
		jsonRoute(calls.ListTokens, func(_ context.Context, _ calls.None) (api.TokenList, error) {
			return api.TokenList{Items: gate.Tokens()}, nil
		}),
		jsonRoute(calls.CreateToken, func(ctx context.Context, in calls.With[api.TokenCreate]) (api.TokenCreated, error) {
			return gate.AddToken(auth.From(ctx).Name, in.Body)
		}),
		emptyRoute(calls.DeleteToken, func(_ context.Context, in calls.OfToken) error {
			return gate.DeleteToken(in.Token)
		}),
	}
}

func setupLink(gate *auth.Gate, page string) (api.SetupLink, error) {
	expires := time.Now().Add(auth.SetupLife).UTC()
	token := gate.SetupToken()
	if token == "" {
		return api.SetupLink{}, api.WithAdvice(fmt.Errorf("%w: the first user exists already", api.ErrConflict),
			api.Step("to add another admin, run", "weir user add NAME --role admin"))
	}
	return api.SetupLink{URL: page + "setup?token=" + token, Expires: expires}, nil
}

func changeUser(ctx context.Context, gate *auth.Gate, name string, in api.UserChange) (api.User, error) {
	if in.Role == "" && in.Password == "" {
		return api.User{}, fmt.Errorf("%w: neither role nor password is given", api.ErrInvalid)
	}

	if in.Role != "" {
		if _, err := gate.SetRole(name, in.Role); err != nil {
			return api.User{}, err
		}
	}

	if in.Password != "" {
		if err := gate.SetPassword(ctx, name, in.Password, auth.From(ctx)); err != nil {
			return api.User{}, err
		}
	}

	return gate.User(name)
}
