// Package strict decodes YAML settings strictly. Each error gives the line, the expected form and,
// for an unknown key, the key that was probably meant. Errors use the file's terms and not Go type
// names. Without this strictness, a misspelled setting would be ignored silently until the day it
// is needed.
package strict
