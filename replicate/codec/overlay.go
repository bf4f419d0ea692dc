package codec

import "sort"

// overlay merges two sorted lists of matches. Where they overlap, the matches in over win.
func overlay(matches, over []match) []match {
	if len(over) == 0 {
		return matches
	}

	out := make([]match, 0, len(matches)+len(over))
	for _, o := range over {
		for len(matches) > 0 && matches[0].at < o.at {
			m := matches[0]
			if m.at+m.n > o.at {
				if m.op == opInner {
					break
				}
				m.n = o.at - m.at
				out = append(out, m)
				break
			}
			out = append(out, m)
			matches = matches[1:]
		}

		out = append(out, o)

		end := o.at + o.n
		for len(matches) > 0 && matches[0].at < end {
			m := &matches[0]
			if m.at+m.n > end && m.op != opInner {
				m.n -= end - m.at
				m.at = end
				break
			}
			matches = matches[1:]
		}
	}

	return append(out, matches...)
}

// touching returns the matches that overlap [a, b).
func touching(matches []match, a, b int) []match {
	matches = matches[sort.Search(len(matches), func(i int) bool { return matches[i].at+matches[i].n > a }):]
	return matches[:sort.Search(len(matches), func(i int) bool { return matches[i].at >= b })]
}

// costOf estimates the size of [a, b) with these matches, before literals are compressed. It counts
// the unmatched bytes, and a token for each match that lies fully in the range.
func costOf(matches []match, a, b int) int {
	cost := b - a
	for _, m := range touching(matches, a, b) {
		n := min(b, m.at+m.n) - max(a, m.at)
		if cost -= n; n == m.n {
			cost += tokenCost
		}
	}
	return cost
}
