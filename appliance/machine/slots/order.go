package slots

import "strings"

// Older says whether version a comes before b, in the order that Debian packages have (deb-version(5)): numbers count as numbers, a ~
// sorts before everything, even the end. So 1.2~rc1 comes before 1.2, and 1.9 before 1.10.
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

// revision cuts a version at its last hyphen.
func revision(v string) (upstream, revision string) {
	if i := strings.LastIndexByte(v, '-'); i >= 0 {
		return v[:i], v[i+1:]
	}
	return v, ""
}

// compare is negative, 0 or positive as a comes before b, is as b, or comes after it: texts and numbers take turns.
func compare(a, b string) int {
	for a != "" || b != "" {
		for a != "" && !digit(a[0]) || b != "" && !digit(b[0]) {
			if c := weight(a) - weight(b); c != 0 {
				return c
			}
			a, b = a[1:], b[1:] // neither is at its end, nor at a number: these weigh differently from all else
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

// weight orders the first character of v within a text: ~, the text's end, letters, all others.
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

// number cuts the number that v begins with off, without zeroes before it.
func number(v string) (digits, rest string) {
	end := 0
	for end < len(v) && digit(v[end]) {
		end++
	}
	return strings.TrimLeft(v[:end], "0"), v[end:]
}
