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
	return api.Token{ID: t.ID, Name: t.Name, Role: string(t.Role), By: t.By, Created: t.Created, Expires: t.Expires,
		LastUsed: g.used.at(t.ID)}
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
	secret := tokenPrefix + rand.Text()
	t := token{ID: strings.ToLower(rand.Text()[:10]), Name: in.Name, Role: role, SHA256: sum(secret), By: by, Created: g.now()}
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
