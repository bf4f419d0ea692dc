package firstboot

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
	"github.com/weirstor/weir/admin/client"
)

// AdminUser is the user that a set-up creates.
const AdminUser = "admin"

const adminRole = string(auth.Admin)

// atRole calls a running role with the rights of its local token.
func (m *Machine) atRole(role string, call func(*client.Client) error) error {
	daemon, err := client.New(client.Options{Data: m.DataDir(role)})
	if err != nil {
		return fmt.Errorf("the service weir-%s is not running", role)
	}
	defer daemon.Close()
	return call(daemon)
}

// ResetPassword sets a user's password at each role that has the user, and ends that user's
// sessions. AdminUser is created if necessary, and gets the role admin.
func (m *Machine) ResetPassword(ctx context.Context, user, password string) error {
	roles := m.activeRoles()
	if len(roles) == 0 {
		return ErrNoSettings
	}

	var failed error
	unknown := 0
	for _, role := range roles {
		err := m.atRole(role, func(daemon *client.Client) error { return setPassword(ctx, daemon, user, password) })
		switch {
		case errors.Is(err, api.ErrInvalid):
			return err
		case errors.Is(err, api.ErrNotFound):
			unknown++
		default:
			failed = errors.Join(failed, err)
		}
	}

	if unknown == len(roles) {
		return refuse("", "there is no user %q", user)
	}
	return failed
}

func setPassword(ctx context.Context, daemon *client.Client, user, password string) error {
	if err := auth.CheckPassword(user, password); err != nil { // the API would take an empty password as no change
		return err
	}

	change := api.UserChange{Password: password}
	if user == AdminUser {
		_, err := daemon.CreateUser(ctx, api.UserCreate{Name: user, Role: adminRole, Password: password})
		if !errors.Is(err, api.ErrConflict) {
			return err
		}
		change.Role = adminRole
	}

	_, err := daemon.ChangeUser(ctx, user, change)
	return err
}
