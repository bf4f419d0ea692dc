package slots

import "strings"

// Older reports whether version a precedes b in Debian's version order (deb-version(5)). Digits
// compare numerically, and ~ sorts before everything, even the end of the string. So 1.2~rc1
// precedes 1.2, and 1.9 precedes 1.10.
func Older(a, b string) bool {
	upstreamA, revisionA := revision(a)
	upstreamB, revisionB := revision(b)
	if c := compare(upstreamA, upstreamB); c != 0 {
		return c < 0
	}
	return compare(revisionA, revisionB) < 0
}

// newest returns the later one of two versions; "" is older than all.
func newest(a, b string) string {
	if a == "" || b != "" && Older(a, b) {
		return b
	}
	return a
}

// revision splits a version at its last hyphen.
func revision(v string) (upstream, revision string) {
	if i := strings.LastIndexByte(v, '-'); i >= 0 {
		return v[:i], v[i+1:]
	}
	return v, ""
}

// compare returns a negative number, 0 or a positive number if a sorts before, equal to or after b.
// It compares alternating runs of non-digits and digits.
func compare(a, b string) int {
	for a != "" || b != "" {
		for a != "" && !digit(a[0]) || b != "" && !digit(b[0]) {
			if c := weight(a) - weight(b); c != 0 {
				return c
			}
			a, b = a[1:], b[1:] // both are nonempty non-digits here, because only the end and digits have weight 0
		}

		var x, y string
		x, a = number(a)
		y, b = number(b)
		if c := len(x) - len(y); c != 0 {
			return c
		}
		if c := strings.Compare(x, y); c != 0 {
			return c
		}
	}

	return 0
}

func digit(c byte) bool { return c >= '0' && c <= '9' }

// weight returns the sort weight of the first character of v. The order is ~, the end or a digit,
// letters, everything else.
func weight(v string) int {
	switch {
	case v == "" || digit(v[0]):
		return 0
	case v[0] == '~':
		return -1
	case v[0] >= 'A' && v[0] <= 'Z' || v[0] >= 'a' && v[0] <= 'z':
		return int(v[0])
	}
	return int(v[0]) + 256
}

// number splits off the leading digits of v and strips their leading zeroes.
func number(v string) (digits, rest string) {
	end := 0
	for end < len(v) && digit(v[end]) {
		end++
	}
	return strings.TrimLeft(v[:end], "0"), v[end:]
}
