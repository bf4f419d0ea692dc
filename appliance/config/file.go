package config

import (
	"fmt"
	"io"
	"os"

	"go.yaml.in/yaml/v3"

	"github.com/weirstor/weir/admin/strict"
)

// fileBytesMax is the maximum size of a configuration file.
const fileBytesMax = 1 << 20

// ReadFile applies the settings in the YAML file at path to c. Unknown and duplicate keys are
// errors that name their line. On error, c is unchanged.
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
	return c.Parse(path, b)
}

// Parse is ReadFile for the content b of a file.
func (c *Config) Parse(path string, b []byte) error {
	entries, err := c.read(b)
	if err != nil {
		return fmt.Errorf("configuration %s: %w", path, err)
	}
	c.source = source{file: path, entries: entries}
	return nil
}

// read applies the YAML in b to c, and returns the line and value of each entry by its key path.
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

// File returns the path of the file that was read last, or "".
func (c *Config) File() string { return c.source.file }
