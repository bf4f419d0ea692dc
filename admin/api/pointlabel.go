package api

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// labelDigits is the number of digits of a digest in an exact label.
const labelDigits = 16

// ExactLabel returns the text that selects exactly p wherever a point's name or end is accepted:
// the end, a tilde, and the start of the digest. The end alone is not enough, because two histories
// of a group can use the same numbers. No name has a tilde.
func (p Point) ExactLabel() string {
	end := strconv.FormatUint(p.End, 10)
	if len(p.Digest) < labelDigits {
		return end
	}
	return end + "~" + p.Digest[:labelDigits]
}

// ParseExactLabel returns the parts of a result of Point.ExactLabel.
func ParseExactLabel(label string) (end, digestPrefix string, ok bool) {
	end, digestPrefix, _ = strings.Cut(label, "~")
	_, err := strconv.ParseUint(end, 10, 64)
	return end, digestPrefix, err == nil && len(digestPrefix) == labelDigits
}

// LabelOf returns the text under which a daemon finds exactly p. That is p.Point.ExactLabel, except
// at a daemon before release 0.8.0, which knows only names and ends. There, LabelOf returns
// ErrConflict if each of them selects another point. find looks a label up at the daemon.
func LabelOf(p Snapshot, find func(label string) (Snapshot, error)) (string, error) {
	end := strconv.FormatUint(p.Point.End, 10)
	labels := []string{p.Point.ExactLabel(), end, "0" + end} // a leading 0 skips a locked point with the same end
	if p.Name != "" {
		labels = append(labels, p.Name)
	}

	for _, label := range labels {
		found, err := find(label)
		if label != end && errors.Is(err, ErrNotFound) {
			continue
		}
		if err != nil || found.Point.Digest == p.Point.Digest {
			return label, err
		}
	}

	return "", WithAdvice(fmt.Errorf("%w: the number %s now selects another point than that of %s", ErrConflict, end, TimeText(p.Time)),
		Step("choose a neighbouring point; to see the points, run", "weir snapshot list"))
}
