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
)

const (
	// agentTimeout limits one command of the guest agent.
	agentTimeout = 10 * time.Second
	// frozenMax is how long a frozen guest waits for the backup to begin.
	frozenMax = 5 * time.Second
)

// frozenMarker returns the record that exists from before a freeze until the thaw is confirmed. It counts even if it is damaged. A pair
// does not mirror it.
func frozenMarker(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, "frozen")) }

func removeFrozenMarker(dir string) error {
	if !thawIsDue(dir) {
		return nil
	}
	return frozenMarker(dir).Remove(durable.Files{})
}

// whileFrozen runs begin, with the guest's file systems frozen if possible. If they were not frozen throughout, notFrozen
// says why. After an error they may still be frozen, and thaw must be retried.
func whileFrozen(ctx context.Context, h hypervisor, dir string, begin func() error) (notFrozen, err error) {
	var status string
	if err := h.agent(ctx, "guest-fsfreeze-status", &status); err != nil {
		return fmt.Errorf("the guest agent does not answer: %w", err), begin()
	}
	if status != "thawed" {
		if err := thaw(ctx, h, dir); err != nil {
			return nil, err
		}
		return errors.New("they were already frozen when the round began"), begin()
	}
	if err := frozenMarker(dir).Write(durable.Files{}, struct{}{}); err != nil {
		return err, begin()
	}
	if notFrozen := h.agent(ctx, "guest-fsfreeze-freeze", nil); notFrozen != nil {
		if err := thaw(ctx, h, dir); err != nil { // a freeze that has timed out may still complete
			return nil, errors.Join(notFrozen, err)
		}
		return notFrozen, begin()
	}
	begun := make(chan error, 1)
	go func() { begun <- begin() }()
	select {
	case err := <-begun:
		return nil, errors.Join(err, thaw(ctx, h, dir))
	case <-time.After(frozenMax):
		return fmt.Errorf("the backup took more than %v to begin", frozenMax), errors.Join(thaw(ctx, h, dir), <-begun)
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
