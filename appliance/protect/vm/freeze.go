package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// agentTimeout limits one command of the guest agent.
	agentTimeout = 10 * time.Second
	// freezeTimeout replaces it for the freeze itself. On Windows, the agent allows a minute for
	// the last step of VSS alone.
	freezeTimeout = 2 * time.Minute
	// freezeDelayMax is the longest time by which the guest agent can delay a backup.
	freezeDelayMax = freezeTimeout + 2*agentTimeout
	// thawRetry is the time between two attempts to thaw.
	thawRetry = time.Second
	// frozenMax is how long a frozen guest waits for the backup to begin.
	frozenMax = 5 * time.Second
)

const freezeCommand = "guest-fsfreeze-freeze"

func agentTimeoutOf(command string) time.Duration {
	if command == freezeCommand {
		return freezeTimeout
	}
	return agentTimeout
}

// frozenMarker returns the record that exists from before a freeze until the thaw is confirmed. It
// counts even if it is damaged. A pair does not mirror it.
func frozenMarker(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, "frozen")) }

func removeFrozenMarker(dir string) error {
	if !thawIsDue(dir) {
		return nil
	}
	return frozenMarker(dir).Remove(durable.Files{})
}

// whileFrozen runs begin, with the guest's file systems frozen if possible. If they were not frozen
// throughout, notFrozen says why. The error is only that of begin. A thaw that has failed stays
// due, and the caller must retry it.
func whileFrozen(ctx context.Context, h hypervisor, dir string, begin func() error) (notFrozen, err error) {
	var status string
	if err := h.agent(ctx, "guest-fsfreeze-status", &status); err != nil {
		return fmt.Errorf("the guest agent does not answer: %w", err), begin()
	}

	if status != "thawed" {
		if err := thaw(ctx, h, dir); err != nil {
			return err, begin()
		}
		return errors.New("they were already frozen when the round began"), begin()
	}

	if err := frozenMarker(dir).Write(durable.Files{}, struct{}{}); err != nil {
		return err, begin()
	}

	if err := h.agent(ctx, freezeCommand, nil); err != nil {
		_ = thaw(ctx, h, dir) // a freeze that has timed out may still complete
		return err, begin()
	}

	begun := make(chan error, 1)
	go func() { begun <- begin() }()

	select {
	case err := <-begun:
		return thaw(ctx, h, dir), err // Windows reports at the thaw that it has ended the freeze early
	case <-time.After(frozenMax):
		_ = thaw(ctx, h, dir)
		return fmt.Errorf("the backup took more than %v to begin", frozenMax), <-begun
	}
}

func thawIsDue(dir string) bool {
	_, err := frozenMarker(dir).Read()
	return !errors.Is(err, os.ErrNotExist)
}

// errFrozen means that a thaw is still due.
var errFrozen = errors.New("the guest's file systems may still be frozen")

// thaw thaws the guest's file systems if this protection may have frozen them.
func thaw(ctx context.Context, h hypervisor, dir string) error {
	if !thawIsDue(dir) {
		return nil
	}
	if err := h.agent(ctx, "guest-fsfreeze-thaw", nil); err != nil {
		return fmt.Errorf("%w: %w", errFrozen, err)
	}
	return removeFrozenMarker(dir)
}

// keepThawing retries a thaw that is due until it succeeds or ctx ends. It completes the attempt in
// progress, because an interrupted call closes the connection to libvirt.
func keepThawing(ctx context.Context, h hypervisor, dir string) {
	for thawIsDue(dir) && backoff.Sleep(ctx, thawRetry) == nil {
		_ = thaw(context.WithoutCancel(ctx), h, dir)
	}
}

// awaitThaw retries a thaw that is still due after a backup. It holds the lock only during each
// attempt, so that rounds continue.
func awaitThaw(c Config, dir string) (thawed bool) {
	ctx, cancel := context.WithTimeout(context.Background(), cleanUpPatience)
	defer cancel()
	for thawIsDue(dir) && backoff.Sleep(ctx, thawRetry) == nil {
		if locked, err := lock(ctx, dir); err == nil {
			_ = cleanUp(ctx, c, dir)
			locked.Close()
		}
	}
	return !thawIsDue(dir)
}
