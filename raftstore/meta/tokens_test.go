package meta

import (
	"bytes"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

const tokenNow = int64(1_800_000_000_000_000_000)

func (c *cluster) token(n byte, role, name string) TokenHash {
	h := TokenHash{n}
	c.must(&AddToken{
		Token: Token{
			Hash:    h,
			Role:    role,
			Name:    name,
			Issuer:  "operator/o",
			Expires: tokenNow + int64(time.Hour),
		},
		Now: tokenNow,
	})

	return h
}

// TestTokens covers valid and invalid uses of tokens.
func TestTokens(t *testing.T) {
	c := newCluster(t, 3)
	any, named := c.token(1, "node", ""), c.token(2, "gateway", "gw")

	use := func(h TokenHash, role, name string, key byte, after time.Duration) error {
		c.index++
		return c.s.Apply(c.index, Encode(&UseToken{
			Hash: h,
			Role: role,
			Name: name,
			Key:  [32]byte{key},
			Now:  tokenNow + int64(after),
		})).Err
	}

	for i, tc := range []struct {
		hash       TokenHash
		role, name string
		key        byte
		after      time.Duration
		ok         bool
	}{
		{TokenHash{9}, "node", "n", 1, 0, false},
		{any, "gateway", "n", 1, 0, false},
		{any, "node", "", 1, 0, false},
		{any, "node", "n", 1, time.Hour, false},
		{any, "node", "n", 1, time.Minute, true},
		{any, "node", "n", 1, 2 * time.Minute, true}, // a retry after a lost response
		{any, "node", "n", 2, 2 * time.Minute, false},
		{any, "node", "m", 1, 2 * time.Minute, false},
		{any, "node", "n", 1, 2 * time.Hour, false},
		{named, "gateway", "other", 1, 0, false},
		{named, "gateway", "gw", 1, 0, true},
	} {
		err := use(tc.hash, tc.role, tc.name, tc.key, tc.after)
		if (err == nil) != tc.ok || err != nil && !errors.Is(err, rpc.ErrToken) {
			t.Errorf("use %d: %v, want success %v", i, err, tc.ok)
		}
	}

	if _, err := c.s.Tokens.Find(any.String()); err != nil {
		t.Error(err)
	}
	if _, err := c.s.Tokens.Find(""); !errors.Is(err, rpc.ErrUnknown) {
		t.Errorf("no ID: %v", err)
	}

	c.must(&SetAutopilot{Autopilot{Cleanup: true, Grace: time.Hour, Keep: 5}})
	again, err := Restore(bytes.NewReader(snapshotOf(t, c.s)))
	if err != nil || fmt.Sprint(again.Tokens.All()) != fmt.Sprint(c.s.Tokens.All()) || again.Members.Autopilot() != c.s.Members.Autopilot() {
		t.Errorf("after a snapshot: %v, %v, %v", again.Tokens.All(), again.Members.Autopilot(), err)
	}

	c.must(&RemoveToken{Hash: any})
	if err := use(any, "node", "n", 1, 0); !errors.Is(err, rpc.ErrToken) {
		t.Errorf("a revoked token: %v", err)
	}
}

// TestTokensAreForgotten fills the token table. Space is freed a day after the tokens expire.
func TestTokensAreForgotten(t *testing.T) {
	c := newCluster(t, 1)
	add := func(n int, now int64) error {
		c.index++
		h := TokenHash{byte(n), byte(n >> 8), 1}
		return c.s.Apply(c.index, Encode(&AddToken{
			Token: Token{
				Hash:    h,
				Role:    "node",
				Expires: now + 1,
			},
			Now: now,
		})).Err
	}

	for n := range MaxTokens {
		if err := add(n, tokenNow); err != nil {
			t.Fatal(err)
		}
	}

	if err := add(MaxTokens, tokenNow); !errors.Is(err, rpc.ErrFull) {
		t.Errorf("one too many: %v", err)
	}
	if err := add(0, tokenNow); !errors.Is(err, rpc.ErrExists) {
		t.Errorf("the same again: %v", err)
	}
	if err := add(MaxTokens, tokenNow+int64(25*time.Hour)); err != nil || len(c.s.Tokens.All()) != 1 {
		t.Errorf("a day later: %v, %d tokens", err, len(c.s.Tokens.All()))
	}
}
