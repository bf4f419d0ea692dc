package admin

import (
	"encoding/json"
	"fmt"
	"slices"
	"unicode"
	"unicode/utf8"

	"github.com/weirstor/weir/admin/api"
)

// secretFields are exempt from checkText, because they are never displayed and users may choose any
// characters.
var secretFields = []string{"password", "old", "new", "secret"}

// checkText refuses a JSON body with text that would be displayed misleadingly: invalid UTF-8,
// which the decoder would replace, terminal control characters, and characters that change the
// writing direction. Invalid JSON is left to the decoder.
func checkText(body []byte) error {
	if !utf8.Valid(body) {
		return fmt.Errorf("%w: the body is not UTF-8", api.ErrInvalid)
	}
	var v any
	if json.Unmarshal(body, &v) != nil {
		return nil
	}
	return checkValue("the body", v)
}

func checkValue(name string, v any) error {
	switch v := v.(type) {
	case string:
		for _, r := range v {
			if isControl(r) {
				return fmt.Errorf("%w: %s: %q contains the invisible or misleading character %U", api.ErrInvalid, name, v, r)
			}
		}
	case []any:
		for _, x := range v {
			if err := checkValue(name, x); err != nil {
				return err
			}
		}
	case map[string]any:
		for k, x := range v {
			if err := checkValue("a field's name", k); err != nil {
				return err
			}
			if _, text := x.(string); text && slices.Contains(secretFields, k) {
				continue
			}
			if err := checkValue("field "+k, x); err != nil {
				return err
			}
		}
	}

	return nil
}

// isControl reports whether a character affects how the text around it is displayed. Line breaks
// are allowed.
func isControl(r rune) bool {
	return unicode.Is(unicode.Bidi_Control, r) || unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t'
}
