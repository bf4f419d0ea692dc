package auth

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/weirstor/weir/admin/api"
)

const (
	tokenPrefix  = "weir_"
	tokenNameMax = 64
)

func sum(secret string) string {
	h := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(h[:])
}

// Tokens lists the API tokens in the order in which they were made.
func (g *Gate) Tokens() (out []api.Token) {
	g.store.read(func(c *content) {
		for _, t := range c.Tokens {
			out = append(out, g.public(t))
		}
	})
	return out
}

func (g *Gate) public(t token) api.Token {
	return api.Token{
		ID:       t.ID,
		Name:     t.Name,
		Role:     string(t.Role),
		Machine:  t.Machine,
		By:       t.By,
		Created:  t.Created,
		Expires:  t.Expires,
		LastUsed: g.used.at(t.ID),
	}
}

// AddToken creates a token durably. Its secret is returned once and is not stored.
func (g *Gate) AddToken(by string, in api.TokenCreate) (api.TokenCreated, error) {
	role, err := ParseRole(in.Role)
	if err != nil {
		return api.TokenCreated{}, err
	}
	if err := checkTokenName(in.Name); err != nil {
		return api.TokenCreated{}, err
	}

	t, secret := g.newToken(by, in.Name, role)
	switch {
	case in.Days < 0 || in.Days > 36_500:
		return api.TokenCreated{}, api.At("days", fmt.Errorf("%w: %d days: want 0 to 36500", api.ErrInvalid, in.Days))
	case in.Days > 0:
		t.Expires = t.Created.Add(time.Duration(in.Days) * 24 * time.Hour)
	}

	err = g.store.change(func(c *content) error {
		if slices.ContainsFunc(c.Tokens, func(o token) bool { return o.Name == t.Name }) {
			return api.At("name", fmt.Errorf("%w: a token called %q exists", api.ErrConflict, t.Name))
		}
		c.Tokens = append(c.Tokens, t)
		return nil
	})
	return api.TokenCreated{Token: g.public(t), Secret: secret}, err
}

func (g *Gate) newToken(by, name string, role Role) (t token, secret string) {
	secret = tokenPrefix + rand.Text()
	return token{
		ID:      strings.ToLower(rand.Text()[:10]),
		Name:    name,
		Role:    role,
		SHA256:  sum(secret),
		By:      by,
		Created: g.now(),
	}, secret
}

// AddProtectorToken durably creates the token with which a machine's protector acts, and revokes
// the machine's earlier one. The token does not expire, because that would end the protection.
func (g *Gate) AddProtectorToken(by, machine string) (api.TokenCreated, error) {
	t, secret := g.newToken(by, "protector of "+machine, Protector)
	t.Machine = machine
	if err := g.replaceProtectorToken(machine, t); err != nil {
		return api.TokenCreated{}, err
	}
	return api.TokenCreated{Token: g.public(t), Secret: secret}, nil
}

// DeleteProtectorToken revokes the token of a machine's protector, if there is one.
func (g *Gate) DeleteProtectorToken(machine string) error {
	if !slices.ContainsFunc(g.Tokens(), func(t api.Token) bool { return t.Machine == machine }) {
		return nil
	}
	return g.replaceProtectorToken(machine)
}

func (g *Gate) replaceProtectorToken(machine string, with ...token) error {
	var revoked []string
	err := g.store.change(func(c *content) error {
		c.Tokens = append(slices.DeleteFunc(c.Tokens, func(t token) bool {
			if t.Role != Protector || t.Machine != machine {
				return false
			}
			revoked = append(revoked, tokenKey(t.ID))
			return true
		}), with...)
		return nil
	})
	if err == nil {
		g.streams.end(revoked...)
	}
	return err
}

func checkTokenName(name string) error {
	if name == "" || len(name) > tokenNameMax || strings.ContainsFunc(name, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return api.At("name", fmt.Errorf("%w: name of a token %q: want 1 to %d printable characters", api.ErrInvalid, name, tokenNameMax))
	}
	return nil
}

// DeleteToken revokes a token, by ID or name, at once.
func (g *Gate) DeleteToken(idOrName string) error {
	var id string
	err := g.store.change(func(c *content) error {
		i := slices.IndexFunc(c.Tokens, func(t token) bool { return t.ID == idOrName })
		if i < 0 {
			i = slices.IndexFunc(c.Tokens, func(t token) bool { return t.Name == idOrName })
		}
		if i < 0 {
			return fmt.Errorf("%w: token %q", api.ErrNotFound, idOrName)
		}
		id = c.Tokens[i].ID
		c.Tokens = slices.Delete(c.Tokens, i, i+1)
		return nil
	})
	if err == nil {
		g.streams.end(tokenKey(id))
	}
	return err
}
