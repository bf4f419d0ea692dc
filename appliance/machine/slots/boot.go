package slots

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/target/errkind"
)

// ErrOlder says that an update file holds a version older than one that has come up already. A person may install it all the same.
var ErrOlder = errors.New("the update file is older than what this appliance has run already")

// Boot is the boot partition of an appliance. Its methods must not be called concurrently.
type Boot struct {
	Dir     string                                          // where it is mounted, read-only
	Cmdline string                                          // the kernel's command line
	Keys    func() ([]PublicKey, error)                     // that updates may be signed with, as of now; nil: none
	Run     func(ctx context.Context, args ...string) error // runs a program
}

func (b *Boot) env() string               { return filepath.Join(b.Dir, "weir/boot.env") }
func (b *Boot) folder(name string) string { return filepath.Join(b.Dir, "weir", name) }
func (b *Boot) option(name string) (v string, found bool) {
	for _, w := range strings.Fields(b.Cmdline) {
		if k, v, _ := strings.Cut(w, "="); k == name {
			return v, true
		}
	}
	return "", false
}

// Running is the version that runs.
func (b *Boot) Running() string {
	v, _ := b.option("weir.version")
	return v
}

// OnTrial says whether the version that runs is still on trial.
func (b *Boot) OnTrial() bool {
	_, found := b.option("weir.trial")
	return found
}

// writable runs do with the partition mounted for writing.
func (b *Boot) writable(ctx context.Context, do func() error) error {
	if err := b.Run(ctx, "mount", "-o", "remount,rw", b.Dir); err != nil {
		return err
	}
	return errors.Join(do(), durable.SyncFolder(b.folder("")), b.Run(context.WithoutCancel(ctx), "mount", "-o", "remount,ro", b.Dir))
}

// change overwrites boot.env with what do makes of it.
func (b *Boot) change(ctx context.Context, do func(*Env) error) error {
	e, err := b.Env()
	if err != nil {
		return err
	}
	if err := do(&e); err != nil {
		return err
	}
	return b.writable(ctx, func() error { return b.setEnv(e) })
}

// Confirm makes the version that runs the current one: it has come up. The one before is the one to go back to.
func (b *Boot) Confirm(ctx context.Context) error {
	return b.change(ctx, func(e *Env) error {
		now := b.Running()
		if now != e.Current {
			e.Previous, e.Current = e.Current, now
		}
		e.Next, e.Floor = "", newest(e.Floor, now)
		return nil
	})
}

// Back makes the version before the current one, and returns its name; it runs after the next start.
func (b *Boot) Back(ctx context.Context) (string, error) {
	to := ""
	err := b.change(ctx, func(e *Env) error {
		if e.Previous == "" {
			return errkind.NotFound.Errorf("there is no version before this one on the boot partition")
		}
		for name := range parts {
			if _, err := os.Stat(filepath.Join(b.folder(e.Previous), name)); err != nil {
				return fmt.Errorf("version %s is not whole: %w", e.Previous, err)
			}
		}
		e.Current, e.Previous, e.Next = e.Previous, e.Current, ""
		to = e.Current
		return nil
	})
	return to, err
}

// trusted are the keys that updates may be signed with.
func (b *Boot) trusted() ([]PublicKey, error) {
	if b.Keys == nil {
		return nil, nil
	}
	return b.Keys()
}

// DataDisk is the UUID of the data disk that belongs to this system disk; "" before there is one.
func (b *Boot) DataDisk() (string, error) {
	e, err := b.Env()
	return e.Data, err
}

// SetDataDisk remembers the UUID of the data disk; on stable storage on return.
func (b *Boot) SetDataDisk(ctx context.Context, id string) error {
	return b.change(ctx, func(e *Env) error {
		e.Data = id
		return nil
	})
}
