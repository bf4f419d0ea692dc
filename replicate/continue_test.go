package replicate

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept"
)

// sessionHook is a provider that only answers requests for a session, with the error of a function.
type sessionHook struct {
	Provider
	open func() error
}

func (p sessionHook) OpenSession(context.Context, SessionRequest) (Session, error) {
	return Session{}, p.open()
}

// Of two gateways that continue on the same disk at once, the second is refused before it takes the
// group.
func TestContinueLocksImagesFirst(t *testing.T) {
	paths := map[string]string{"v": filepath.Join(t.TempDir(), "v.img")}
	if err := os.WriteFile(paths["v"], make([]byte, 4096), 0o600); err != nil {
		t.Fatal(err)
	}

	attempt := func(open func() error) error {
		_, err := Continue(t.Context(), RestoreOptions{Provider: sessionHook{open: open}}, paths)
		return err
	}

	asked := errors.New("the provider was asked for the group")
	second := func() error { return attempt(func() error { return asked }) }
	if err := attempt(second); !errors.Is(err, intercept.ErrInUse) {
		t.Errorf("during another restore: %v", err)
	}
	if err := second(); !errors.Is(err, asked) {
		t.Errorf("after the other restore has failed: %v", err)
	}
}
