package auth

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// The secondary of a pair accepts the primary's current tokens, and writes nothing.
func TestFollowerUsesThePrimarysTokens(t *testing.T) {
	opt := Options{
		Dir:      filepath.Join(t.TempDir(), "admin"),
		Local:    "local",
		Sessions: NewSessions(),
		Logger:   slog.New(slog.DiscardHandler),
		Follow:   true,
	}

	follower, err := Open(opt)
	if err != nil {
		t.Fatal(err)
	}

	_, refused := follower.AddToken("test", api.TokenCreate{Name: "own", Role: string(Viewer)})
	if _, err := os.Stat(opt.Dir); err == nil || refused == nil || follower.SetupToken() != "" {
		t.Errorf("the follower can be changed: %v, %v", err, refused)
	}

	opt.Follow = false
	primary, err := Open(opt)
	if err != nil {
		t.Fatal(err)
	}

	token, err := primary.AddToken("test", api.TokenCreate{Name: "metrics", Role: string(Viewer)})
	if err != nil || !follower.Bearer(token.Secret).Known() {
		t.Fatalf("the follower does not accept a new token: %v", err)
	}
	if err := primary.DeleteToken("metrics"); err != nil || follower.Bearer(token.Secret).Known() {
		t.Errorf("the follower accepts a removed token: %v", err)
	}
}
