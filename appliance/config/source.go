package config

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// source records where each setting came from, so that an error can name its line.
type source struct {
	file    string
	entries map[string]entry // by path, such as alerts.smtp.0.server
	flags   []string         // keys that a flag has set
}

// entry is one key or list item of the file.
type entry struct {
	line  int
	value string // of a scalar
	empty bool   // the key has no value
}

// walk calls visit for every value below n, with its path and the line of its key. If visit
// modifies the value, walk descends into the modified value.
func walk(n *yaml.Node, path string, visit func(path string, line int, value *yaml.Node)) {
	for i, value := range n.Content {
		name, line := strconv.Itoa(i), value.Line
		if n.Kind == yaml.MappingNode {
			if i%2 == 0 {
				continue
			}
			name, line = n.Content[i-1].Value, n.Content[i-1].Line
		}
		if inner := below(path, name); len(inner) <= pathBytesMax {
			visit(inner, line, value)
			walk(value, inner, visit)
		}
	}
}

// pathBytesMax exceeds the length of every valid key path. It bounds the work on a very deeply
// nested file.
const pathBytesMax = 128

func below(path, key string) string { return strings.TrimPrefix(path+"."+key, ".") }

// SetByFlag notes that a flag, not the file, has set the key with this path.
func (c *Config) SetByFlag(key string) { c.source.flags = append(slices.Clip(c.source.flags), key) }

// given reports whether the file or a flag has set key, even if to its default.
func (s *source) given(key string) bool {
	e, ok := s.entries[key]
	return ok && !e.empty || slices.Contains(s.flags, key)
}

// keyError associates an error with the first of keys that the file contains. The keys of a nested
// keyError are relative to the key of the outer one.
type keyError struct {
	error
	keys []string
}

// in wraps err in a keyError. It returns nil if err is nil.
func in(err error, keys ...string) error {
	if err == nil {
		return nil
	}
	return keyError{err, keys}
}

// item returns the key path of item i of a list.
func item(list string, i int) string { return below(list, strconv.Itoa(i)) }

// locate prefixes each error in err with its file and line. path and line belong to the enclosing
// key, and are "" and 0 at the top level.
func (s *source) locate(err error, path string, line int) error {
	switch e := err.(type) {
	case nil:
		return nil
	case keyError:
		for _, key := range e.keys {
			key = below(path, key)
			if slices.Contains(s.flags, key) {
				return e.error
			}
			if at, ok := s.entries[key]; ok {
				return s.locate(e.error, key, at.line)
			}
		}
		return s.at(line, e.error)
	case findings:
		located := make([]error, len(e))
		for i := range e {
			located[i] = s.locate(e[i], path, line)
		}
		return errors.Join(located...)
	}

	return s.at(line, err)
}

func (s *source) at(line int, err error) error {
	if line == 0 {
		return err
	}
	return fmt.Errorf("configuration %s: line %d: %w", s.file, line, err)
}

// findings is a list of errors that locate handles individually.
type findings []error

func (f findings) Error() string { return errors.Join(f...).Error() }

// all is like errors.Join, but keeps the errors separate for locate.
func all(errs ...error) error {
	if errs = slices.DeleteFunc(errs, func(err error) bool { return err == nil }); len(errs) == 0 {
		return nil
	}
	return findings(errs)
}

// At prefixes err with the file and line of key, a path such as name or disks.0, if the file has
// set that key.
func (c *Config) At(key string, err error) error { return c.source.locate(in(err, key), "", 0) }

// LocateError prefixes a startup error about a file or a port with the configuration line that
// names that file or port.
func (c *Config) LocateError(err error) error {
	var file *fs.PathError
	var port *net.OpError
	var about []string
	switch {
	case errors.As(err, &file):
		about = []string{file.Path, filepath.Dir(file.Path)}
	case errors.As(err, &port) && port.Op == "listen" && port.Addr != nil:
		about = []string{port.Addr.String()}
	}

	for _, value := range about {
		for _, key := range c.source.keys() {
			if slices.Contains(strings.Split(c.source.entries[key].value, ","), value) {
				return c.At(key, err)
			}
		}
	}

	return err
}

// keys returns the file's key paths in line order.
func (s *source) keys() []string {
	keys := slices.Sorted(maps.Keys(s.entries))
	slices.SortStableFunc(keys, func(a, b string) int { return s.entries[a].line - s.entries[b].line })
	return keys
}
