package audit

import (
	"bytes"
	"encoding/json"
	"regexp"
)

const (
	bodyBytesMax = 16 << 10
	hidden       = "(hidden)"
)

// secretName matches the names of fields that hold secrets.
var secretName = regexp.MustCompile(`(?i)^(old|new|settings_yaml)$|pass(word|phrase)|secret|token|webhook|credential|private|(^|_)key$|authorization|cookie`)

// Redact returns a JSON body without its secrets. It returns nil if the body is not JSON, and a
// short note if it is too long.
func Redact(body []byte) json.RawMessage {
	if len(bytes.TrimSpace(body)) == 0 {
		return nil
	}

	var v any
	if len(body) > bodyBytesMax {
		v = "(too long to keep)"
	} else if err := json.Unmarshal(body, &v); err != nil {
		v = "(not JSON)"
	}

	b, err := json.Marshal(hide(v))
	if err != nil {
		return nil
	}
	return b
}

// RedactValue encodes a value as JSON and redacts it.
func RedactValue(v any) json.RawMessage {
	if v == nil {
		return nil
	}
	b, err := json.Marshal(v)
	if err != nil {
		return nil
	}
	return Redact(b)
}

// hide replaces the values of secret fields at any depth. If such a field holds an object, the
// object's own field names decide.
func hide(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for k, x := range v {
			if _, object := x.(map[string]any); !object && x != nil && secretName.MatchString(k) {
				v[k] = hidden
			} else {
				v[k] = hide(x)
			}
		}
	case []any:
		for i := range v {
			v[i] = hide(v[i])
		}
	}

	return v
}
