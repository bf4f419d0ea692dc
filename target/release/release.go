package release

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"pault.ag/go/debian/version"

	"github.com/weirstor/weir/target/errkind"
)

const (
	// Current is the release of this source tree. The first section of CHANGELOG.md and VERSION in the
	// Makefile name the same one.
	Current = "0.10.0"
	// OldestPeer is the oldest release that works together with this one during an upgrade.
	OldestPeer = "0.8.0"
	// FirstKeyed is the first release with keyed leaves. It is also the first that sends a greeting.
	FirstKeyed = "0.9.0"

	// Header is the name of the HTTP header, and of the gRPC metadata, that carries a greeting.
	Header = "Weir-Release"
	// Greeting is what this program tells its peers.
	Greeting = Current + "; oldest=" + OldestPeer
)

// ErrIncompatible means that one of two programs is too old for the other.
var ErrIncompatible = errkind.Conflict.Errorf("the releases do not work together")

// greetingForm also matches a version such as 0.8.0-1a2b3c4d+. Later releases may append more.
var greetingForm = regexp.MustCompile(`^(\d{1,4}\.\d{1,4}\.\d{1,4})[^;]*(?:; oldest=(\d{1,4}\.\d{1,4}\.\d{1,4}))?`)

// Check returns ErrIncompatible, with the upgrade step, unless this program works with a peer that
// has sent the given greeting or version. peer names it in the message, as in "gateway gw1".
func Check(peer, greeting string) error {
	if greeting == "" {
		return nil
	}

	parts := greetingForm.FindStringSubmatch(greeting)
	if parts == nil {
		return fmt.Errorf("%w: %s calls its release %.40q, which is not a release of Weir", ErrIncompatible, peer, greeting)
	}

	theirs, theirOldest := parts[1], parts[2]
	switch {
	case Compare(theirs, OldestPeer) < 0:
		return fmt.Errorf("%w: %s runs release %s, which is too old for release %s. %s",
			ErrIncompatible, peer, theirs, Current, upgradeStep("it", OldestPeer))
	case Compare(Current, theirOldest) < 0:
		return fmt.Errorf("%w: %s runs release %s, for which release %s is too old. %s",
			ErrIncompatible, peer, theirs, Current, upgradeStep("the older program", theirOldest))
	}
	return nil
}

// TooOld returns the refusal of a peer that does not say which release it runs, but is known to be
// older than OldestPeer.
func TooOld(peer string) error {
	return fmt.Errorf("%w: %s runs a release before %s, which is too old for release %s. %s",
		ErrIncompatible, peer, OldestPeer, Current, upgradeStep("it", OldestPeer))
}

// NotUpgraded says that the keyed leaves must wait for a daemon.
func NotUpgraded(daemon string) string {
	return daemon + " has not completed its upgrade to release " + FirstKeyed
}

// Unkeyed returns the refusal of a peer that has sent no greeting, once there are keyed leaves.
func Unkeyed(peer string) error {
	return fmt.Errorf("%w: %s runs a release before %s, which cannot read the keyed block hashes that are now in use. "+
		"Upgrade it to %s or later", ErrIncompatible, peer, FirstKeyed, FirstKeyed)
}

func upgradeStep(older, needed string) string {
	return "Upgrade " + older + " to " + needed + " first, or stop all daemons and upgrade them together"
}

// Compare orders two versions, such as 0.8.0-1a2b3c4d, by their releases.
func Compare(a, b string) int {
	a, _, _ = strings.Cut(a, "-")
	b, _, _ = strings.Cut(b, "-")
	return version.Compare(version.Version{Version: a}, version.Version{Version: b})
}

type greetedKey struct{}

// WithGreeting returns the context for a call whose caller has sent the given greeting, which may
// be empty.
func WithGreeting(ctx context.Context, greeting string) context.Context {
	return context.WithValue(ctx, greetedKey{}, greeting != "")
}

// Greeted reports whether the caller has sent a greeting, and so runs release 0.9.0 or later.
func Greeted(ctx context.Context) bool {
	greeted, _ := ctx.Value(greetedKey{}).(bool)
	return greeted
}
