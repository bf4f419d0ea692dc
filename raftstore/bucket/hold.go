package bucket

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
)

const (
	holdDir  = "past.before"
	holdMark = "objects"
)

// Hold preserves the manifests and objects from before a recovery that has dropped points, so that
// it can be repeated. An operator ends the hold by deleting its directory. As a source of
// manifests, a Hold has both the current and the preserved ones.
type Hold struct{ *Bucket }

// Dir returns the prefix of the names of the hold's objects.
func (h Hold) Dir() string { return h.name(holdDir) + "/" }

// Begin preserves the current manifests, and the objects with numbers up to last.
func (h Hold) Begin(ctx context.Context, last uint32) error {
	before, _, err := h.LastObject(ctx)
	if err != nil {
		return err
	}
	if err := h.overwrite(ctx, h.name(holdDir, holdMark), fmt.Appendf(nil, "%d\n", max(before, last))); err != nil {
		return err
	}

	names, err := h.Bucket.Manifests(ctx, "")
	for i := 0; i < len(names) && err == nil; i++ {
		var content []byte
		if content, err = h.Bucket.Manifest(ctx, names[i]); err == nil {
			err = h.overwrite(ctx, h.name(holdDir, names[i]), content)
		} else if errors.Is(err, ErrNotFound) { // a running node has replaced it
			err = nil
		}
	}

	return err
}

// LastObject reports whether a hold is active, and up to which number it preserves the objects. If
// that number is damaged, it preserves all of them.
func (h Hold) LastObject(ctx context.Context) (last uint32, active bool, err error) {
	b, err := h.get(ctx, h.name(holdDir, holdMark), 0, -1)
	if errors.Is(err, ErrNotFound) {
		return 0, false, nil
	}
	digits, complete := strings.CutSuffix(string(b), "\n")
	number, parseErr := strconv.ParseUint(digits, 10, 32)
	if parseErr != nil || !complete {
		number = math.MaxUint32
	}
	return uint32(number), true, err
}

// Manifest returns a current or a preserved part of a manifest.
func (h Hold) Manifest(ctx context.Context, name string) ([]byte, error) {
	b, err := h.Bucket.Manifest(ctx, name)
	if errors.Is(err, ErrNotFound) {
		return h.get(ctx, h.name(holdDir, name), 0, -1)
	}
	return b, err
}

// Manifests lists the current and the preserved parts whose names start with prefix. A name may
// occur twice.
func (h Hold) Manifests(ctx context.Context, prefix string) ([]string, error) {
	current, err := h.Bucket.Manifests(ctx, prefix)
	if err != nil {
		return nil, err
	}
	held, err := h.namesIn(ctx, holdDir, prefix)
	return append(current, held...), err
}
