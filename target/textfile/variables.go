package textfile

import (
	"errors"
	"regexp"
	"strings"

	"gopkg.in/ini.v1"
)

// Profiles holds the variables of a credential file, by profile and then by their name in capitals.
// Variables before the first profile belong to DefaultProfile.
type Profiles map[string]map[string]string

// DefaultProfile is the name of the profile that applies unless another is chosen.
const DefaultProfile = "default"

var comment = regexp.MustCompile(`\s[#;].*`)

// Variables parses an INI file, such as that of the AWS tools, or the assignments of a shell,
// systemd, cmd.exe or PowerShell.
func Variables(b []byte) (Profiles, error) {
	file, err := ini.LoadSources(ini.LoadOptions{
		KeyValueDelimiters:      "=",
		IgnoreContinuation:      true,
		IgnoreInlineComment:     true, // Unquote knows which # is inside quotes
		PreserveSurroundedQuote: true,
	}, append([]byte("["+DefaultProfile+"]\n"), Decode(b)...))
	if err != nil { // its text quotes the line, which may be a secret
		return nil, errors.New("a line is neither NAME=VALUE nor [PROFILE]")
	}

	all := Profiles{}
	for _, section := range file.Sections() {
		variables := map[string]string{}
		for _, key := range section.Keys() {
			name := key.Name()[strings.LastIndexAny(key.Name(), " \t:")+1:] // without export, set or $Env:
			variables[strings.ToUpper(name)] = Unquote(key.Value())
		}
		if len(variables) > 0 {
			all[strings.TrimPrefix(section.Name(), "profile ")] = variables
		}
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
