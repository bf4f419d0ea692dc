package api

import (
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
