package textfile

import (
	"fmt"
	"regexp"
	"strings"
)

// Profiles holds the variables of a credential file, by profile and then by their name in capitals.
// Variables before the first profile belong to DefaultProfile.
type Profiles map[string]map[string]string

// DefaultProfile is the name of the profile that applies unless another is chosen.
const DefaultProfile = "default"

var (
	disabledLine = regexp.MustCompile(`^(?i:[#;]|::|//|@?rem(\s|$)|$)`)
	profileLine  = regexp.MustCompile(`^\[\s*(?:profile\s+)?(.*?)\s*\]`)
	variableLine = regexp.MustCompile(`^(?i:(?:export|readonly|declare\s+-x|@?set)\s+|\$env:)?([\w.-]+)\s*=(.*)$`)
	comment      = regexp.MustCompile(`\s[#;].*`)
)

// Variables parses an INI file, such as that of the AWS tools, or the assignments of a shell,
// systemd, cmd.exe or PowerShell. It refuses any other line, which may be a disabled assignment in
// a form that it does not know.
func Variables(b []byte) (Profiles, error) {
	all, profile := Profiles{}, DefaultProfile
	for i, line := range strings.Split(string(Decode(b)), "\n") {
		line = strings.TrimSpace(line)
		if disabledLine.MatchString(line) {
			continue
		}
		if m := profileLine.FindStringSubmatch(line); m != nil {
			profile = m[1]
			continue
		}

		m := variableLine.FindStringSubmatch(line)
		if m == nil { // the error does not quote the line, which may be a secret
			return nil, fmt.Errorf("line %d is neither NAME=VALUE nor [PROFILE]", i+1)
		}

		if all[profile] == nil {
			all[profile] = map[string]string{}
		}
		all[profile][strings.ToUpper(m[1])] = Unquote(m[2])
	}

	return all, nil
}

// Unquote returns a value without the spaces and quotes around it, and without a comment that
// follows it after a space. It does not expand variables.
func Unquote(value string) string {
	value = strings.TrimSpace(value)
	if word, ok := quotedWord(value); ok {
		return word
	}
	return strings.TrimSpace(comment.ReplaceAllString(value, ""))
}

// quotedWord parses s as a shell word that consists of quoted parts. Only a comment may follow it.
func quotedWord(s string) (word string, ok bool) {
	var out []byte
	var quote byte
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\' && i > 0 && quote != '\'' && i+1 < len(s) && (quote == 0 || strings.IndexByte("\"\\$`", s[i+1]) >= 0):
			i++
			out = append(out, s[i])
		case quote != 0 && c == quote:
			quote = 0
		case quote != 0:
			out = append(out, c)
		case c == '"' || c == '\'':
			quote = c
		default:
			return string(out), i > 0 && strings.TrimSpace(comment.ReplaceAllString(s[i:], "")) == ""
		}
	}

	return string(out), quote == 0
}
