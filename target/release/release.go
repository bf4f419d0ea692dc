package release

import (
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
	OldestPeer = "0.9.0"
	// OldestReader is the oldest release that can open everything that this one stores. An appliance
	// refuses to go back further. TestDowngrade goes back to it.
	OldestReader = "0.9.0"

	// Header is the name of the HTTP header, and of the gRPC metadata, that carries a greeting.
	Header = "Weir-Release"
	// Greeting is what this program tells its peers.
	Greeting = Current + "; oldest=" + OldestPeer
)

// ErrIncompatible means that one of two programs is too old for the other.
var ErrIncompatible = errkind.Conflict.Errorf("the releases do not work together")

// greetingForm also matches a version such as 0.9.0-1a2b3c4d+. Later releases may append more.
var greetingForm = regexp.MustCompile(`^(\d{1,4}\.\d{1,4}\.\d{1,4})[^;]*(?:; oldest=(\d{1,4}\.\d{1,4}\.\d{1,4}))?`)

// Check returns ErrIncompatible, with the upgrade step, unless this program works with a peer that
// has sent the given greeting or version. peer names it in the message, as in "gateway gw1".
func Check(peer, greeting string) error {
	if greeting == "" {
		return fmt.Errorf("%w: %s does not name its release, so it is too old for release %s. %s",
			ErrIncompatible, peer, Current, upgradeStep("it", OldestPeer))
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

func upgradeStep(older, needed string) string {
	return "Upgrade " + older + " to " + needed + " first, or stop all daemons and upgrade them together"
}

// Compare orders two versions, such as 0.9.0-1a2b3c4d, by their releases.
func Compare(a, b string) int {
	a, _, _ = strings.Cut(a, "-")
	b, _, _ = strings.Cut(b, "-")
	return version.Compare(version.Version{Version: a}, version.Version{Version: b})
}
