package machinedef

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// settings is the content of a file with one key and value on each line. The keys are in lower
// case.
type settings map[string]value

var settingKey = regexp.MustCompile(`^[\w.:/$-]+$`)

// parseSettings reads lines of the form KEY SEPARATOR VALUE and skips comments. It stops at a line
// that starts a [section].
func parseSettings(text []byte, separator string) (settings, error) {
	s, number := settings{}, 0
	for line := range strings.Lines(string(text)) {
		number++
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		if line[0] == '[' {
			break
		}

		key, rest, found := strings.Cut(line, separator)
		key, rest = strings.ToLower(strings.TrimSpace(key)), strings.TrimSpace(rest)
		if !found || !settingKey.MatchString(key) {
			return nil, lineError(number, "%.40q does not have the form KEY%s VALUE", line, separator)
		}
		if earlier, twice := s[key]; twice && earlier.text != rest {
			return nil, lineError(number, "%.40s has another value in line %d", key, earlier.line)
		}

		s[key] = value{rest, number}
	}

	return s, nil
}

// matching returns the keys that match a pattern. Of two keys that differ only in a number, that
// with the smaller number is first.
func (s settings) matching(pattern *regexp.Regexp) []string {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(s)), func(key string) bool { return !pattern.MatchString(key) })
	slices.SortFunc(keys, func(a, b string) int {
		return cmp.Or(strings.Compare(padNumbers(a), padNumbers(b)), strings.Compare(a, b))
	})
	return keys
}

var digits = regexp.MustCompile(`[0-9]+`)

func padNumbers(s string) string {
	return digits.ReplaceAllStringFunc(s, func(n string) string { return strings.Repeat("0", max(0, 4-len(n))) + n })
}
