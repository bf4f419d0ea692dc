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

// ErrOlder means that an update is older than a version that has already booted successfully.
// Overrides.Older overrides it.
var ErrOlder = errors.New("the update file is older than a version that this appliance has already run")

// Boot is the boot partition of an appliance. Changes exclude each other, also between processes.
type Boot struct {
	Dir     string                                          // where it is mounted, read-only
	Cmdline string                                          // the kernel's command line
	Keys    func() ([]PublicKey, error)                     // returns the keys currently trusted to sign updates; nil: none
	Run     func(ctx context.Context, args ...string) error // runs a program

	// Oldest is the oldest version that can open the data. A rollback or an update to
	// an older one is refused. If it is nil, all can.
	Oldest string
}

func (b *Boot) env() string                   { return filepath.Join(b.Dir, "weir/boot.env") }
func (b *Boot) versionDir(name string) string { return filepath.Join(b.Dir, "weir", name) }
func (b *Boot) option(name string) (v string, found bool) {
	for _, w := range strings.Fields(b.Cmdline) {
		if k, v, _ := strings.Cut(w, "="); k == name {
			return v, true
		}
	}
	return "", false
}

// Running returns the running version.
func (b *Boot) Running() string {
	v, _ := b.option("weir.version")
	return v
}

// OnTrial reports whether the running version was booted on trial.
func (b *Boot) OnTrial() bool {
	_, found := b.option("weir.trial")
	return found
}

// writable runs do with the partition mounted for writing.
func (b *Boot) writable(ctx context.Context, do func() error) error {
	if err := b.Run(ctx, "mount", "-o", "remount,rw", b.Dir); err != nil {
		return err
	}

	// A failed change may have written files too.
	err := do()
	syncErr := durable.SyncOSDir(b.versionDir(""))
	remountErr := b.Run(context.WithoutCancel(ctx), "mount", "-o", "remount,ro", b.Dir)
	return errors.Join(err, syncErr, remountErr)
}

// change reads boot.env, lets do modify it, and writes it back.
func (b *Boot) change(ctx context.Context, do func(*Env) error) error {
	unlock, err := b.lock()
	if err != nil {
		return err
	}
	defer unlock()

	e, err := b.Env()
	if err != nil {
		return err
	}
	if err := do(&e); err != nil {
		return err
	}
	return b.writable(ctx, func() error { return b.setEnv(e) })
}

// Confirm records that the running version has booted successfully, and makes it the current one.
// The former current version becomes the rollback target.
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

// Rollback swaps the current and the previous version, and returns the version that the next boot
// will run.
func (b *Boot) Rollback(ctx context.Context) (string, error) {
	to := ""
	err := b.change(ctx, func(e *Env) error {
		if err := b.CheckRollback(*e); err != nil {
			return err
		}
		e.Current, e.Previous, e.Next = e.Previous, e.Current, ""
		to = e.Current
		return nil
	})
	return to, err
}

// CheckRollback returns the reason why Rollback would refuse the previous version of e, or nil.
func (b *Boot) CheckRollback(e Env) error {
	if e.Previous == "" {
		return errkind.NotFound.Errorf("there is no version before this one on the boot partition")
	}
	for name := range parts {
		if _, err := os.Stat(filepath.Join(b.versionDir(e.Previous), name)); err != nil {
			return fmt.Errorf("version %s is incomplete: %w", e.Previous, err)
		}
	}
	return b.checkOpensData(e.Previous)
}

// checkOpensData refuses a version that would start without the volumes and the recovery points.
func (b *Boot) checkOpensData(version string) error {
	if b.Oldest == "" {
		return nil
	}
	if Older(version, b.Oldest) {
		return errkind.Conflict.Errorf("version %s cannot open the data of this appliance; to go back, install the update file of version %s or later", version, b.Oldest)
	}
	return nil
}

// trustedKeys returns the keys that are trusted to sign updates.
func (b *Boot) trustedKeys() ([]PublicKey, error) {
	if b.Keys == nil {
		return nil, nil
	}
	return b.Keys()
}

// DataDisk returns the UUID of the data disk that belongs to this system disk, or "" if none is
// stored.
func (b *Boot) DataDisk() (string, error) {
	e, err := b.Env()
	return e.Data, err
}

// SetDataDisk durably stores the UUID of the data disk.
func (b *Boot) SetDataDisk(ctx context.Context, id string) error {
	return b.change(ctx, func(e *Env) error {
		e.Data = id
		return nil
	})
}
