package config

import (
	"fmt"
	"io"
	"os"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/appliance/strict"
)

// fileBytesMax bounds a configuration file.
const fileBytesMax = 1 << 20

// ReadFile lays the YAML file at path over c. Keys that are not known are errors with their line; so is a key given
// twice. On error c is not changed.
func (c *Config) ReadFile(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, fileBytesMax+1))
	if err != nil {
		return fmt.Errorf("configuration: %w", err)
	}
	if len(b) > fileBytesMax {
		return fmt.Errorf("configuration: %s is larger than %d bytes", path, fileBytesMax)
	}
	entries, err := c.read(b)
	if err != nil {
		return fmt.Errorf("configuration %s: %w", path, err)
	}
	c.source = source{file: path, entries: entries}
	return nil
}

// read lays the YAML in b over c, and returns what stands where in it.
func (c *Config) read(b []byte) (map[string]entry, error) {
	root, err := strict.Parse(b)
	if err != nil {
		return nil, err
	}
	entries := make(map[string]entry)
	walk(root, "", func(path string, line int, value *yaml.Node) {
		normalize(path, value)
		entries[path] = entry{line, value.Value, value.ShortTag() == "!!null"}
	})
	next := *c
	if err := strict.DecodeNode(root, &next); err != nil {
		return nil, err
	}
	*c = next
	return entries, nil
}
