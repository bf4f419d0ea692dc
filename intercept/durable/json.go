package durable

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
)

// ReplaceJSON writes v as indented JSON; see Replace.
func ReplaceJSON(path string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return Replace(path, append(b, '\n'))
}

// ReadJSON decodes a file written by ReplaceJSON into v, reading at most limit bytes. An unknown
// field is an error, because it means that a later version wrote the file and that rewriting it
// would lose the field. If the file is missing, the error is os.ErrNotExist.
func ReadJSON(path string, limit int64, v any) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	d := json.NewDecoder(io.LimitReader(f, limit))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%s is damaged, or of a later version: %w", path, err)
	}
	return nil
}
