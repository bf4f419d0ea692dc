package auth

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

var userName = regexp.MustCompile(`^[a-z0-9][a-z0-9._@-]{0,63}$`)

func checkName(name string) error {
	if !userName.MatchString(name) {
		return api.At("name", fmt.Errorf("%w: name %q: want 1 to 64 of a-z, 0-9, dot, dash, underscore and @, beginning with a letter or digit",
			api.ErrInvalid, name))
	}
	return nil
}

// HasUsers reports whether any user exists.
func (g *Gate) HasUsers() (any bool) {
	g.store.read(func(c *content) { any = len(c.Users) > 0 })
	return any
}

// Users lists the users by name.
func (g *Gate) Users() (out []api.User) {
	g.store.read(func(c *content) {
		for _, u := range c.Users {
			out = append(out, u.public())
		}
	})
	return out
}

func (u user) public() api.User {
	return api.User{Name: u.Name, Role: string(u.Role), Created: u.Created, PasswordChanged: u.Changed}
}

// User returns one user, or api.ErrNotFound.
func (g *Gate) User(name string) (api.User, error) {
	u, ok := g.store.user(name)
	if !ok {
		return api.User{}, noUser(name)
	}
	return u.public(), nil
}

func noUser(name string) error { return fmt.Errorf("%w: user %q", api.ErrNotFound, name) }

// AddUser creates a user durably. It returns api.ErrConflict if the name is taken.
func (g *Gate) AddUser(ctx context.Context, in api.UserCreate) (api.User, error) {
	return g.addUser(ctx, in, func(*content) error { return nil })
}

func (g *Gate) addUser(ctx context.Context, in api.UserCreate, also func(*content) error) (api.User, error) {
	role, err := ParseRole(in.Role)
	if err != nil {
		return api.User{}, err
	}
	if err := checkName(in.Name); err != nil {
		return api.User{}, err
	}
	if err := CheckPassword(in.Name, in.Password); err != nil {
		return api.User{}, api.At("password", err)
	}

	h, err := hashPassword(ctx, in.Password)
	if err != nil {
		return api.User{}, err
	}

	now := g.now()
	u := user{Name: in.Name, Role: role, Hash: h, Created: now, Changed: now}
	err = g.store.change(func(c *content) error {
		if err := also(c); err != nil {
			return err
		}
		if c.find(u.Name) >= 0 {
			return api.At("name", fmt.Errorf("%w: user %q exists", api.ErrConflict, u.Name))
		}
		c.Users = append(c.Users, u)
		slices.SortFunc(c.Users, func(a, b user) int { return strings.Compare(a.Name, b.Name) })
		return nil
	})
	return u.public(), err
}

// SetRole changes a user's role, with immediate effect on open sessions. It returns api.ErrConflict
// for demoting the last admin.
func (g *Gate) SetRole(name, role string) (api.User, error) {
	r, err := ParseRole(role)
	if err != nil {
		return api.User{}, err
	}

	var u user
	err = g.store.change(func(c *content) error {
		i := c.find(name)
		if i < 0 {
			return noUser(name)
		}
		c.Users[i].Role = r
		u = c.Users[i]
		return c.keepsAdmin()
	})
	if err == nil {
		g.streams.end(userKey(name))
	}
	return u.public(), err
}

// DeleteUser removes a user and ends their sessions. It returns api.ErrConflict for the last admin.
func (g *Gate) DeleteUser(name string) error {
	err := g.store.change(func(c *content) error {
		i := c.find(name)
		if i < 0 {
			return noUser(name)
		}
		c.Users = slices.Delete(c.Users, i, i+1)
		return c.keepsAdmin()
	})
	if err == nil {
		g.endSessions(name, "")
	}
	return err
}

// SetPassword replaces a user's password; all their sessions end, except the one that is given.
func (g *Gate) SetPassword(ctx context.Context, name, password string, except Caller) error {
	if err := CheckPassword(name, password); err != nil {
		return api.At("password", err)
	}

	h, err := hashPassword(ctx, password)
	if err != nil {
		return err
	}

	err = g.store.change(func(c *content) error {
		i := c.find(name)
		if i < 0 {
			return noUser(name)
		}
		c.Users[i].Hash, c.Users[i].Changed = h, g.now()
		return nil
	})
	if err == nil {
		g.endSessions(name, except.key)
	}
	return err
}

// ChangePassword lets a user replace their own password; a wrong old one counts as a failed login.
func (g *Gate) ChangePassword(ctx context.Context, who Caller, old, password string) error {
	err := g.checkLogin(ctx, who.Name, old, who.Address)
	if errors.Is(err, api.ErrUnauthorized) {
		err = fmt.Errorf("%w: the present password is wrong", api.ErrUnauthorized)
	}
	if err != nil {
		return api.At("old", err)
	}

	if err := CheckPassword(who.Name, password); err != nil {
		return api.At("new", err)
	}
	return g.SetPassword(ctx, who.Name, password, who)
}
